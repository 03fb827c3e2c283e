import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { eventsFrom } from '../../../test/support/state/events.ts';
import { leaseInfo, Single } from '../../../test/support/state/single.ts';
import { encodeUser, roleKey, userKey } from '../../server/state/auth/auth_records.ts';
import { packRows } from '../../server/state/mvcc/history.ts';
import { tombstone } from '../../server/state/mvcc/key_version.ts';
import { encodeRecord, encodeVersion } from '../../server/state/mvcc/version_codec.ts';
import { resetClusterIdentity } from '../../server/state/reset_cluster_identity.ts';
import { SnapshotReceiver } from '../../server/state/snapshot.ts';
import { StateMachine } from '../../server/state/state_machine.ts';
import { MemoryTableStore } from '../../server/state/store/memory_store.ts';
import { RoleSchema, UserSchema } from '../../shared/api/gen/auth_pb.ts';
import { LeaseSchema } from '../../shared/api/gen/backend_pb.ts';
import { KeyValueSchema } from '../../shared/api/gen/kv_pb.ts';
import { AlarmMemberSchema, AlarmType, RangeRequestSchema } from '../../shared/api/gen/rpc_pb.ts';
import { concatBytes, EMPTY_BYTES, toHex, utf8 } from '../../shared/lib/bytes.ts';
import { BboltReader, type Entry } from '../bbolt/bbolt_reader.ts';
import { BboltWriter } from '../bbolt/bbolt_writer.ts';
import { BackendExport } from './backend_export.ts';
import { BackendImport } from './backend_import.ts';
import { Bucket, MetaKey, readRevisionKey, revisionKey } from './buckets.ts';

/** A file in memory. */
function memoryFile() {
  const pages: { at: number; bytes: Uint8Array }[] = [];
  const write = (bytes: Uint8Array, at: number): void => {
    pages.push({ at, bytes: bytes.slice() });
  };
  const source = (size: number) => {
    const whole = new Uint8Array(size);
    for (const { at, bytes } of pages) whole.set(bytes, at);
    const read = (at: number, length: number): Uint8Array => whole.subarray(at, at + length);
    return { bytes: size, read };
  };
  return { write, source };
}

function exported(chunks: readonly Uint8Array[]) {
  const file = memoryFile();
  const target = new BackendExport(file);
  for (const chunk of chunks) target.write(chunk);
  return file.source(target.finish());
}

/** A member that starts with the state in the file, as `npm run restore` creates it. */
function restored(source: ReturnType<typeof exported>, keysMax?: number): StateMachine {
  const store = new MemoryTableStore();
  const receiver = new SnapshotReceiver(store);
  for (const chunk of new BackendImport(source, keysMax).chunks()) receiver.write(chunk);
  receiver.finish();
  store.stageInstall();
  resetClusterIdentity(store);
  return new StateMachine(store);
}

function busy(): Single {
  const member = new Single();
  member.grant(7n);
  for (let i = 0; i < 300; i++) member.put(`k${i % 50}`, `${i}`, { lease: i % 2 ? 7n : 0n });
  member.delete('k1', 'k2');
  member.put('big', 'x'.repeat(300_000));
  return member;
}

describe("a state that is exported to etcd's format and imported again", () => {
  // With all keys in memory at once, and with the file read in more and more parts.
  it.each([undefined, 1_000, 301, 100, 7])(
    'is unchanged with at most %s keys in memory',
    (keysMax) => {
      const member = busy();
      const machine = restored(exported(member.snapshotChunks()), keysMax);
      expect(machine.revision).toBe(member.machine.revision);
      for (const revision of [0, 2, 100, 301, 302]) {
        expect(machine.hashKv(revision)).toEqual(member.machine.hashKv(revision));
      }
      expect(leaseInfo(machine, 7n, true)).toEqual(leaseInfo(member.machine, 7n, true));
      expect(eventsFrom(machine, 2, true)).toEqual(eventsFrom(member.machine, 2, true));
    },
  );

  it('keeps the versions that a compaction leaves', () => {
    const member = busy();
    member.compact(200);
    member.machine.flush();
    const machine = restored(exported(member.snapshotChunks()));
    expect(machine.compactRevision).toBe(200);
    for (const revision of [0, 200, 250]) {
      expect(machine.hashKv(revision).hash).toBe(member.machine.hashKv(revision).hash);
    }
    expect(() => machine.hashKv(199)).toThrow('compacted');
  });

  it('is a valid file if it is empty', () => {
    const machine = restored(exported(new Single().snapshotChunks()));
    expect(machine.revision).toBe(1);
    expect(machine.compactRevision).toBe(-1);
  });
});

describe("etcd's backend", () => {
  it('has the buckets that etcd expects', () => {
    const { bucketNames } = new BboltReader(exported(busy().snapshotChunks()));
    expect(bucketNames).toEqual(Object.values(Bucket).sort());
  });

  it('numbers revisions like etcd', () => {
    const hex = '000000000000012c5f0000000000000002';
    expect(toHex(revisionKey({ revision: 300, sub: 2 }))).toBe(hex);
    expect(toHex(revisionKey({ revision: 300, sub: 2 }, true))).toBe(`${hex}74`);
    expect(readRevisionKey(revisionKey({ revision: 300, sub: 2 }, true))).toEqual({
      place: { revision: 300, sub: 2 },
      deleted: true,
    });
    expect(() => readRevisionKey(utf8('short'))).toThrow('cut short');
  });

  it('is refused with the name of a key whose value does not fit into a row', () => {
    const file = memoryFile();
    const writer = new BboltWriter(file);
    const kv = create(KeyValueSchema, { key: utf8('video'), value: new Uint8Array(2_000_000) });
    const place = revisionKey({ revision: 2, sub: 0 }, false);
    writer.bucket(Bucket.key).add(place, toBinary(KeyValueSchema, kv));
    const source = file.source(writer.finish());
    expect(() => new BackendImport(source)).toThrow('"video" has 2000005 bytes at revision 2');
  });

  it('contains users and their roles', () => {
    const user = {
      name: 'alice',
      passwordHash: '$2a$10$etcd',
      noPassword: false,
      roles: ['readers'],
      passwordRevision: 4,
    };
    const file = memoryFile();
    const writer = new BboltWriter(file);
    writer.bucket(Bucket.key);
    const users = writer.bucket(Bucket.authUsers);
    // authpb.User: name, password and roles; the options are left at their defaults.
    const text = (tag: number, value: string) =>
      concatBytes([Uint8Array.of(tag, value.length), utf8(value)]);
    const fields = [text(10, user.name), text(18, user.passwordHash), text(26, 'readers')];
    users.add(utf8('alice'), concatBytes(fields));
    const auth = writer.bucket(Bucket.auth);
    auth.add(utf8('authEnabled'), Uint8Array.of(1));
    auth.add(utf8('authRevision'), Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 4));
    const source = file.source(writer.finish());
    const rows = new Map<string, Uint8Array>();
    const receiver = new SnapshotReceiver({
      stagePut: (table, list) => {
        if (table !== 'auth') return;
        for (const { key, value } of list) rows.set(toHex(key), value);
      },
    });
    for (const chunk of new BackendImport(source).chunks()) receiver.write(chunk);
    expect(rows.get(toHex(userKey('alice')))).toEqual(encodeUser(user));
    expect(rows.has(toHex(roleKey('readers')))).toBe(false);
  });
});

function fileWith(buckets: Readonly<Record<string, readonly Entry[]>>) {
  const file = memoryFile();
  const writer = new BboltWriter(file);
  for (const [name, entries] of Object.entries(buckets)) {
    const bucket = writer.bucket(name);
    for (const [key, value] of entries) bucket.add(key, value);
  }
  return file.source(writer.finish());
}

const at = (revision: number) => revisionKey({ revision, sub: 0 });

function put(name: string, revision: number, fields?: MessageInitShape<typeof KeyValueSchema>) {
  const [createRevision, modRevision] = [BigInt(revision), BigInt(revision)];
  const sound = create(KeyValueSchema, {
    key: utf8(name),
    createRevision,
    modRevision,
    version: 1n,
  });
  return [at(revision), toBinary(KeyValueSchema, Object.assign(sound, fields))] as const;
}

function userOf(name: Uint8Array, password = '$2a$10$etcd'): Entry {
  return [name, toBinary(UserSchema, create(UserSchema, { name, password: utf8(password) }))];
}

describe('the mark that --bump-revision leaves in etcd', () => {
  const mark = [at(102), EMPTY_BYTES] as const;

  it.each([undefined, 1])('is no key, with at most %s keys in memory', (keysMax) => {
    const machine = restored(fileWith({ key: [put('a', 2), mark, put('b', 103)] }), keysMax);
    expect([machine.revision, machine.keyCount]).toEqual([103, 2]);
  });

  it('counts as a revision', () => {
    expect(restored(fileWith({ key: [put('a', 2), mark] })).revision).toBe(102);
  });

  it('does no harm where an earlier release has imported it', () => {
    const member = new Single();
    member.put('a', '1');
    member.machine.flush();
    const empty = { ...tombstone(EMPTY_BYTES, 1, 0, null), deleted: false };
    member.store.put('kv', [{ key: EMPTY_BYTES, value: encodeVersion(empty) }]);
    member.store.put('history', packRows([encodeRecord(empty)]));
    member.restart();
    member.put('b', '2');
    member.compact(3);
    while (member.machine.compactSlice());
    expect(member.found('a')).toEqual(['a=1']);
    expect(restored(exported(member.snapshotChunks())).keyCount).toBe(2);
  });
});

describe('an import', () => {
  const lease = (ID: bigint, TTL: bigint): Entry => [
    at(Number(ID)),
    toBinary(LeaseSchema, create(LeaseSchema, { ID, TTL })),
  ];
  const role = create(RoleSchema, { name: utf8('r'), keyPermission: [{ permType: 7 as number }] });

  it.each<[string, Record<string, readonly Entry[]>]>([
    ['"a" has create_revision 0', { key: [put('a', 2, { createRevision: 0n })] }],
    ['"a" has create_revision 3', { key: [put('a', 2, { createRevision: 3n })] }],
    ['mod_revision 5', { key: [put('a', 2, { modRevision: 5n })] }],
    ['version -1', { key: [put('a', 2, { version: -1n })] }],
    ['key of revision 2 is empty', { key: [put('', 2)] }],
    ['revision 2 is not a record', { key: [[at(2), Uint8Array.of(10, 99)]] }],
    ['0.0 is out of order', { key: [put('a', 0)] }],
    [
      '2.0 is out of order',
      { key: [put('a', 2), [revisionKey({ revision: 2, sub: 0 }, true), put('a', 2)[1]]] },
    ],
    ['is above', { key: [put('a', 2 ** 53)] }],
    ['is above', { meta: [[MetaKey.finishedCompact, at(-1)]] }],
    ['lease 0 has', { lease: [lease(0n, 5n)] }],
    ['TTL of 9000000001', { lease: [lease(1n, 9_000_000_001n)] }],
    ['not UTF-8: delete the user', { authUsers: [userOf(Uint8Array.of(0xff))] }],
    ['unknown type', { authRoles: [[role.name, toBinary(RoleSchema, role)]] }],
  ])('refuses a record that breaks a rule: %s', (reason, buckets) => {
    expect(() => new BackendImport(fileWith(buckets))).toThrow(reason);
  });

  it('takes a lease that the file lacks from its key', () => {
    const key = [put('a', 2, { lease: 7n }), put('b', 3, { lease: 8n })];
    const file = fileWith({ key, lease: [lease(8n, 60n)] });
    expect(new BackendImport(file).notices.join()).toMatch(
      /lease which the file lacks get none: 1/,
    );
    const machine = restored(file);
    const all = create(RangeRequestSchema, { key: utf8('a'), rangeEnd: utf8('c') });
    expect(machine.range(all).kvs.map((kv) => kv.lease)).toEqual([0n, 8n]);
  });

  it('says what did not come along', () => {
    const alarm = create(AlarmMemberSchema, { memberID: 1n, alarm: AlarmType.NOSPACE });
    const authUsers = [userOf(utf8('ann')), userOf(utf8('bob'), ''), userOf(utf8('root'))];
    const file = fileWith({
      alarm: [[toBinary(AlarmMemberSchema, alarm), EMPTY_BYTES]],
      authUsers,
    });
    expect(new BackendImport(file).notices).toEqual([
      expect.stringContaining('v2 API'),
      expect.stringMatching(/of root .* ETCD_ROOT_PASSWORD/),
      expect.stringContaining('passwords of "ann" did not'),
      expect.stringContaining('NOSPACE'),
    ]);
  });
});
