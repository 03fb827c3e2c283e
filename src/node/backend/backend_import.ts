import { keyOfAlarm } from '../../server/state/alarm.ts';
import {
  type AuthConfig,
  CONFIG_KEY,
  encodeConfig,
  encodeRole,
  encodeUser,
  hasEtcdPassword,
  type Role,
  roleKey,
  type User,
  userKey,
} from '../../server/state/auth/auth_records.ts';
import { ROOT } from '../../server/state/auth/permissions.ts';
import { rowsOfDeadlines } from '../../server/state/deadlines/deadline_index.ts';
import type { Deadline } from '../../server/state/deadlines/deadline_page.ts';
import { attachmentRow, leaseRow, leaseTotalsRow } from '../../server/state/lease.ts';
import { emptyMeta, encodeMeta, META_KEY } from '../../server/state/meta.ts';
import { packRows } from '../../server/state/mvcc/history.ts';
import type { HistoryRecord, KeyVersion } from '../../server/state/mvcc/key_version.ts';
import { encodeRecord, encodeVersion } from '../../server/state/mvcc/version_codec.ts';
import { SnapshotWriter } from '../../server/state/snapshot.ts';
import type { Row, TableName } from '../../server/state/store/table_store.ts';
import { timeOfId } from '../../shared/api/deadline.ts';
import { type AlarmMember, AlarmMemberSchema, AlarmType } from '../../shared/api/gen/rpc_pb.ts';
import { IMPORTED_KEYS_AT_ONCE } from '../../shared/config/node/bridge.ts';
import { limits } from '../../shared/config.ts';
import { EMPTY_BYTES, mapKey } from '../../shared/lib/bytes.ts';
import { BboltReader, type FileSource } from '../bbolt/bbolt_reader.ts';
import { AuthKey, Bucket, MetaKey, readRevisionKey } from './buckets.ts';
import { damaged, decoded, readLease, readRole, readUser } from './records.ts';
import { VersionScan } from './version_scan.ts';

/** How many bytes of history records are packed into rows at a time. */
const PACK_BYTES = 16 * limits.historyRowBytes;

const NAMES_SHOWN = 10;

/**
 * Converts etcd's backend to the state of an edgetcd cluster: keys with their history and
 * revisions, leases, alarms, users and roles. The file may be larger than memory.
 */
export class BackendImport {
  readonly #file: BboltReader;
  readonly #versions: VersionScan;
  readonly #revision: number;
  /** The TTL of each lease. */
  readonly #leases = new Map<bigint, bigint>();
  readonly #deadlines: Deadline[] = [];
  /** The revisions of live keys whose lease the file lacks. etcd keeps such keys for good. */
  readonly #orphans = new Set<string>();
  readonly #keyCount: number = 0;
  readonly #alarms: readonly AlarmMember[];
  readonly #auth: AuthConfig;
  readonly #users: readonly User[];
  readonly #roles: readonly Role[];

  /**
   * Checks all records.
   * @param keysMax how many keys are kept in memory at once. @throws BboltError
   */
  constructor(file: FileSource, keysMax: number = IMPORTED_KEYS_AT_ONCE) {
    this.#file = new BboltReader(file);
    this.#versions = new VersionScan(this.#file, keysMax);
    this.#revision = Math.max(this.#versions.lastRevision, this.#compactRevision);
    const marked = new Map<bigint, { readonly ttlSeconds: number; readonly keys: Uint8Array[] }>();
    for (const [, value] of this.#file.entries(Bucket.lease)) {
      const { id, ttl, deadlineTtl } = readLease(value);
      this.#leases.set(id, ttl);
      const isDeadline = id > 0n && deadlineTtl > 0n && deadlineTtl <= limits.leaseTtlSecondsMax;
      if (isDeadline) marked.set(id, { ttlSeconds: Number(deadlineTtl), keys: [] });
    }
    for (const { key, place, deleted, lease } of this.#versions.newest()) {
      if (deleted) continue;
      this.#keyCount++;
      marked.get(lease)?.keys.push(key);
      if (lease !== 0n && !this.#leases.has(lease))
        this.#orphans.add(idOf(place.revision, place.sub));
    }
    for (const [id, { ttlSeconds, keys }] of marked) {
      // etcd may have run on the file, and attached other keys.
      if (keys[0] === undefined || keys.length > 1) continue;
      this.#deadlines.push({ id, atMs: timeOfId(id), ttlSeconds, key: keys[0] });
      this.#leases.delete(id);
    }
    this.#alarms = Array.from(this.#file.entries(Bucket.alarm), ([key]) =>
      decoded(AlarmMemberSchema, key, 'an alarm'),
    ).filter(({ alarm }) => alarm === AlarmType.NOSPACE || alarm === AlarmType.CORRUPT);
    this.#auth = this.#authConfig();
    this.#users = Array.from(this.#file.entries(Bucket.authUsers), ([, value]) =>
      readUser(value, this.#auth.revision),
    );
    this.#roles = Array.from(this.#file.entries(Bucket.authRoles), ([, value]) => readRole(value));
  }

  get revision(): number {
    return this.#revision;
  }

  /** What the new cluster lacks of the old one, and what its operator must do about it. */
  get notices(): string[] {
    const notices = ['A snapshot has no keys, users or roles of the v2 API'];
    const lockedOut = this.#users.filter(hasEtcdPassword).map(({ name }) => name);
    const others = lockedOut.filter((name) => name !== ROOT);
    if (lockedOut.includes(ROOT)) {
      notices.push(
        'The password of root did not come along: set ETCD_ROOT_PASSWORD at the members',
      );
    }
    if (others.length > 0) {
      const more = others.length > NAMES_SHOWN ? ` and ${others.length - NAMES_SHOWN} more` : '';
      const names = others.slice(0, NAMES_SHOWN).map((name) => JSON.stringify(name));
      notices.push(
        `The passwords of ${names.join(', ')}${more} did not come along: ` +
          'set new ones with edgetcd user passwd',
      );
    }
    if (this.#orphans.size > 0) {
      notices.push(`Keys that name a lease which the file lacks get none: ${this.#orphans.size}`);
    }
    if (this.#leases.size > 0) {
      const which = 'Leases, and deadlines that an earlier release has saved as leases,';
      notices.push(`${which} begin again with their TTL: ${this.#leases.size}`);
    }
    if (this.#leases.size >= limits.leasesMax) {
      notices.push(`No client gets a new lease until fewer than ${limits.leasesMax} are left`);
    }
    for (const name of new Set(this.#alarms.map(({ alarm }) => AlarmType[alarm]))) {
      notices.push(`The alarm ${name} is active and stops writes: edgetcd alarm disarm clears it`);
    }
    return notices;
  }

  /** The state as the chunks of a snapshot (state/snapshot.ts). @throws BboltError */
  *chunks(): Generator<Uint8Array> {
    const writer = new SnapshotWriter({ index: 1, term: 1 }, this.#rows());
    for (let chunk = writer.next(); chunk !== null; chunk = writer.next()) yield chunk;
  }

  *#rows(): Generator<readonly [TableName, Row]> {
    yield ['meta', this.#metaRow()];
    for (const alarm of this.#alarms)
      yield ['alarm', { key: keyOfAlarm(alarm), value: EMPTY_BYTES }];
    for (const row of this.#authRows()) yield ['auth', row];
    for (const row of this.#leaseRows()) yield ['lease', row];
    for (const row of rowsOfDeadlines(this.#deadlines)) yield ['deadline', row];
    yield* this.#keyRows();
    yield* this.#historyRows();
  }

  *#keyRows(): Generator<readonly [TableName, Row]> {
    for (const version of this.#versions.newestVersions()) {
      const value = encodeVersion(this.#withKnownLease(version));
      yield [version.deleted ? 'dead' : 'kv', { key: version.key, value }];
    }
  }

  *#historyRows(): Generator<readonly [TableName, Row]> {
    let records: HistoryRecord[] = [];
    let bytes = 0;
    for (const version of this.#versions.all()) {
      const record = encodeRecord(this.#withKnownLease(version));
      records.push(record);
      bytes += record.body.length;
      if (bytes < PACK_BYTES) continue;
      for (const row of packRows(records)) yield ['history', row];
      records = [];
      bytes = 0;
    }
    for (const row of packRows(records)) yield ['history', row];
  }

  /** The state machine expects each live key with a lease among the keys of that lease. */
  #withKnownLease(version: KeyVersion): KeyVersion {
    const isOrphan =
      version.lease !== 0n && this.#orphans.has(idOf(version.modRevision, version.sub));
    return isOrphan ? { ...version, lease: 0n, hasDeadline: false } : version;
  }

  /** The leases, and their attachments to live keys. */
  *#leaseRows(): Generator<Row> {
    const leases = this.#leases;
    if (leases.size === 0) return;
    let generation = 0;
    // A lease gets its full TTL again, as in etcd without lease checkpoints.
    for (const [id, ttl] of leases) {
      yield leaseRow({ id, ttlSeconds: ttl, grantedTtlSeconds: ttl, generation: ++generation });
    }
    for (const { key, deleted, lease } of this.#versions.newest()) {
      if (!deleted && leases.has(lease)) yield attachmentRow(lease, key);
    }
    yield leaseTotalsRow(leases.size, generation);
  }

  #authConfig(): AuthConfig {
    const stored = this.#valueOf(Bucket.auth, AuthKey.revision);
    const revision = stored?.reduce((number, byte) => 256 * number + byte, 0) ?? 1;
    if (!Number.isSafeInteger(revision)) throw damaged(`the auth revision is ${revision}`);
    const enabled = this.#valueOf(Bucket.auth, AuthKey.enabled)?.[0] === 1;
    return { enabled, everEnabled: enabled, revision: Math.max(1, revision) };
  }

  /** Users keep the password hashes of etcd, which work again if the state returns there. */
  *#authRows(): Generator<Row> {
    yield { key: CONFIG_KEY, value: encodeConfig(this.#auth) };
    for (const user of this.#users) yield { key: userKey(user.name), value: encodeUser(user) };
    for (const role of this.#roles) yield { key: roleKey(role.name), value: encodeRole(role) };
  }

  #metaRow(): Row {
    const finished = this.#compaction(MetaKey.finishedCompact);
    const compactRevision = this.#compactRevision;
    const value = encodeMeta({
      ...emptyMeta(),
      appliedIndex: 1,
      appliedTerm: 1,
      revision: this.#revision,
      compactRevision,
      // The new cluster finishes a compaction that was in progress in etcd.
      compactedRevision: finished === compactRevision ? compactRevision : -1,
      keyCount: this.#keyCount,
    });
    return { key: META_KEY, value };
  }

  get #compactRevision(): number {
    const { scheduledCompact, finishedCompact } = MetaKey;
    return Math.max(this.#compaction(scheduledCompact), this.#compaction(finishedCompact));
  }

  /** Returns the revision of a compaction, or -1 without one. */
  #compaction(name: Uint8Array): number {
    const value = this.#valueOf(Bucket.meta, name);
    return value === null ? -1 : readRevisionKey(value).place.revision;
  }

  #valueOf(bucket: string, name: Uint8Array): Uint8Array | null {
    for (const [key, value] of this.#file.entries(bucket)) {
      if (mapKey(key) === mapKey(name)) return value;
    }
    return null;
  }
}

function idOf(revision: number, sub: number): string {
  return `${revision}.${sub}`;
}
