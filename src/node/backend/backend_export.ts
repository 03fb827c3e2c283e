import { create, toBinary } from '@bufbuild/protobuf';
import { alarmOfKey } from '../../server/state/alarm.ts';
import {
  CONFIG_KEY,
  decodeConfig,
  decodeRole,
  decodeUser,
  roleKey,
  userKey,
} from '../../server/state/auth/auth_records.ts';
import { deadlinesOfRow } from '../../server/state/deadlines/deadline_index.ts';
import type { Deadline } from '../../server/state/deadlines/deadline_page.ts';
import { type Lease, leaseOfRow, secondsUntil } from '../../server/state/lease.ts';
import { decodeMeta, type Meta } from '../../server/state/meta.ts';
import { recordsOf } from '../../server/state/mvcc/history.ts';
import { toKeyValue } from '../../server/state/mvcc/key_version.ts';
import { AS_SENT } from '../../server/state/mvcc/stored_form.ts';
import { decodeRecord } from '../../server/state/mvcc/version_codec.ts';
import { SnapshotReceiver } from '../../server/state/snapshot.ts';
import type { Row, TableName } from '../../server/state/store/table_store.ts';
import { RoleSchema, UserSchema } from '../../shared/api/gen/auth_pb.ts';
import { LeaseSchema } from '../../shared/api/gen/backend_pb.ts';
import { KeyValueSchema } from '../../shared/api/gen/kv_pb.ts';
import { AlarmMemberSchema } from '../../shared/api/gen/rpc_pb.ts';
import { assert, must } from '../../shared/lib/assert.ts';
import { compareBytes, EMPTY_BYTES, utf8 } from '../../shared/lib/bytes.ts';
import { BboltWriter, type FileSink } from '../bbolt/bbolt_writer.ts';
import { AuthKey, Bucket, bigEndian64, MetaKey, revisionKey } from './buckets.ts';

/**
 * Writes the state of a snapshot in the format of etcd's backend, with the same keys at the same
 * revisions, so that etcd can restore the file. The state of the old cluster itself (its members,
 * the deduplication of proposals, session tokens) is left out, as etcd's own restore drops it.
 */
export class BackendExport {
  readonly #writer: BboltWriter;
  readonly #receiver: SnapshotReceiver;
  readonly #keys: ReturnType<BboltWriter['bucket']>;
  #meta: Meta | null = null;
  readonly #leases: Row[] = [];
  #alarms: Row[] = [];
  #auth: Row[] = [];

  constructor(file: FileSink) {
    this.#writer = new BboltWriter(file);
    this.#keys = this.#writer.bucket(Bucket.key);
    this.#receiver = new SnapshotReceiver({ stagePut: (...rows) => this.#take(...rows) }, AS_SENT);
  }

  /** Adds the next chunk. @throws SnapshotError if it does not continue the snapshot */
  write(chunk: Uint8Array): void {
    this.#receiver.write(chunk);
  }

  /** @returns the size of the file in bytes. @throws SnapshotError if the snapshot is incomplete */
  finish(): number {
    const { index } = this.#receiver.finish();
    const meta = must(this.#meta, 'a complete snapshot has a meta row');
    this.#writeMeta(meta, index);
    this.#fill(Bucket.lease, this.#leases);
    this.#fill(Bucket.alarm, this.#alarms.map(alarmEntry));
    this.#writeAuth();
    for (const name of [Bucket.cluster, Bucket.members, Bucket.membersRemoved]) {
      this.#writer.bucket(name);
    }
    return this.#writer.finish();
  }

  #take(table: TableName, rows: readonly Row[]): void {
    if (table === 'history') for (const { value } of rows) this.#writeVersions(value);
    else if (table === 'meta') this.#meta = decodeMeta(must(rows[0], 'one row').value);
    else if (table === 'lease')
      this.#leases.push(...rows.flatMap((row) => leaseOfRow(row) ?? []).map(leaseEntry));
    else if (table === 'deadline')
      for (const deadline of rows.flatMap(deadlinesOfRow))
        this.#leases.push(deadlineEntry(deadline));
    else if (table === 'alarm') this.#alarms.push(...rows);
    else if (table === 'auth') this.#auth.push(...rows);
  }

  #writeVersions(row: Uint8Array): void {
    for (const record of recordsOf(row)) {
      const version = decodeRecord(record);
      const { deleted, key } = version;
      // etcd stores only the key of a tombstone.
      const kept = deleted ? create(KeyValueSchema, { key }) : toKeyValue(version, false, true);
      this.#keys.add(revisionKey(record, deleted), toBinary(KeyValueSchema, kept));
    }
  }

  #writeMeta({ compactRevision, compactedRevision }: Meta, index: number): void {
    const entries: Row[] = [{ key: MetaKey.consistentIndex, value: bigEndian64(BigInt(index)) }];
    const addCompaction = (key: Uint8Array, revision: number): void => {
      if (revision > 0) entries.push({ key, value: revisionKey({ revision, sub: 0 }) });
    };
    // If the two differ, etcd finishes the compaction that was in progress here.
    addCompaction(MetaKey.scheduledCompact, compactRevision);
    addCompaction(MetaKey.finishedCompact, compactedRevision);
    this.#fill(Bucket.meta, entries);
  }

  /**
   * Exports password hashes unchanged, so that they stay valid if the file is imported here again.
   * etcd uses bcrypt and cannot verify them, so it rejects these passwords.
   */
  #writeAuth(): void {
    const all = this.#auth;
    const config = all.find(({ key }) => compareBytes(key, CONFIG_KEY) === 0);
    const { enabled, revision } = config
      ? decodeConfig(config.value)
      : { enabled: false, revision: 1 };
    this.#fill(Bucket.auth, [
      { key: AuthKey.enabled, value: Uint8Array.of(enabled ? 1 : 0) },
      { key: AuthKey.revision, value: bigEndian64(BigInt(revision)) },
    ]);
    this.#fill(Bucket.authUsers, all.filter(isOf(userKey(''))).map(userEntry));
    this.#fill(Bucket.authRoles, all.filter(isOf(roleKey(''))).map(roleEntry));
  }

  #fill(name: string, entries: readonly Row[]): void {
    const bucket = this.#writer.bucket(name);
    const sorted = [...entries].sort((a, b) => compareBytes(a.key, b.key));
    for (const { key, value } of sorted) bucket.add(key, value);
  }
}

function isOf(prefix: Uint8Array): (row: Row) => boolean {
  assert(prefix.length === 1, 'the prefix of a kind of rows is one byte');
  return ({ key }) => key[0] === prefix[0] && key.length > 1;
}

/** etcd sees a lease with the time that is left now. An import finds the deadline in the id. */
function deadlineEntry({ id, atMs, ttlSeconds }: Deadline): Row {
  const TTL = BigInt(secondsUntil(atMs, Date.now()));
  const lease = create(LeaseSchema, { ID: id, TTL, deadlineTtl: BigInt(ttlSeconds) });
  return { key: bigEndian64(id), value: toBinary(LeaseSchema, lease) };
}

function leaseEntry({ id, ttlSeconds, grantedTtlSeconds }: Lease): Row {
  const lease = create(LeaseSchema, { ID: id, TTL: grantedTtlSeconds });
  if (ttlSeconds < grantedTtlSeconds) lease.RemainingTTL = ttlSeconds;
  return { key: bigEndian64(id), value: toBinary(LeaseSchema, lease) };
}

function alarmEntry({ key }: Row): Row {
  return { key: toBinary(AlarmMemberSchema, alarmOfKey(key)), value: EMPTY_BYTES };
}

function userEntry({ value }: Row): Row {
  const { name, passwordHash, noPassword, roles } = decodeUser(value);
  const user = create(UserSchema, {
    name: utf8(name),
    password: utf8(passwordHash),
    roles: [...roles],
    options: { noPassword },
  });
  return { key: utf8(name), value: toBinary(UserSchema, user) };
}

function roleEntry({ value }: Row): Row {
  const { name, permissions } = decodeRole(value);
  const keyPermission = permissions.map(({ permType, key, rangeEnd }) => ({
    permType,
    key,
    rangeEnd,
  }));
  const role = create(RoleSchema, { name: utf8(name), keyPermission });
  return { key: utf8(name), value: toBinary(RoleSchema, role) };
}
