import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { auth, Guarded, READWRITE } from '../../../../test/support/state/auth.ts';
import {
  deleteRange,
  increment,
  installed,
  ops,
  put,
  txn,
} from '../../../../test/support/state/single.ts';
import { type Caller, NOBODY } from '../../../shared/api/auth/caller.ts';
import { ERRORS, type ErrorName } from '../../../shared/api/errors/error.ts';
import { type Command, DowngradeInfoSetSchema } from '../../../shared/api/gen/command_pb.ts';
import {
  AlarmRequestSchema,
  Compare_CompareTarget,
  CompareSchema,
  LeaseGrantRequestSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { idempotencyLimits } from '../../../shared/config/idempotency.ts';
import { must } from '../../../shared/lib/assert.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { ALL_KEYS } from '../mvcc/key_range.ts';
import { installBackup, receiveBackup } from '../restore.ts';
import { StateMachine } from '../state_machine.ts';
import { MemoryTableStore } from '../store/memory_store.ts';
import { IdempotencyDigests } from './digests.ts';

type Request = Command['request'];

const { keepMs, doubtMs } = idempotencyLimits;
const NOW_MS = 1_700_000_000_000;
const BYTES_MAX = 32 * 1024;
const COUNT: Request = { case: 'increment', value: increment('n') };
const LOCK_IS_FREE = create(CompareSchema, {
  key: utf8('lock'),
  target: Compare_CompareTarget.CREATE,
  targetUnion: { case: 'createRevision', value: 0n },
});
const grant = (ID: bigint) => create(LeaseGrantRequestSchema, { ID, TTL: 60n });

let member: Guarded;
beforeEach(() => {
  member = new Guarded();
  member.enableFeatures();
});

const digests = new IdempotencyDigests(BYTES_MAX);
function send(
  key: string,
  request = COUNT,
  { since = 0, afterMs = 0, as = NOBODY as Caller } = {},
) {
  const idempotency = digests.of({ key, since }, as, must(request.value, 'a request'));
  const result = member.give({ ...request, idempotency }, as, NOW_MS + afterMs);
  const { response, error, firstRevision, revision } = result;
  return error?.message ?? { response, revision: firstRevision ?? revision };
}
const counted = (value: number) => ({ response: { value: BigInt(value) } });
const error = (name: ErrorName) => ERRORS[name][1];
/** Enough writes to displace all earlier keys. */
function flood(afterMs = 0, prefix = ''): void {
  const request: Request = { case: 'put', value: put('flood') };
  for (let i = 0; i < 1_000; i++) send(`flood ${prefix}${i}`, request, { afterMs });
}
const rows = () => {
  member.machine.flush();
  return member.store.scan('idempotency', ALL_KEYS, 1_000);
};

describe('a write with an idempotency key', () => {
  it.each<[string, Request]>([
    ['put', { case: 'put', value: put('a', 'new', { prevKv: true }) }],
    ['deletion', { case: 'deleteRange', value: deleteRange('a', 'z', true) }],
    ['transaction', { case: 'txn', value: txn({ success: [ops.range('a'), ops.increment('n')] }) }],
    ['increment', { case: 'increment', value: increment('n', { ttl: 5n }) }],
    ['lease grant', { case: 'leaseGrant', value: grant(7n) }],
  ])('%s: a repeat has the first result and no effect', (_, request) => {
    member.put('a', 'x'.repeat(200));
    const first = send('k', request);
    member.put('a', 'later');
    const { revision, leaseCount } = member.machine;
    expect(send('k', request)).toEqual(first);
    member.machine.flush();
    member.restart();
    expect(send('k', request, { since: 1 })).toEqual(first);
    member.machine = installed(member.snapshotChunks());
    expect(send('k', request)).toEqual(first);
    expect(member.machine).toMatchObject({ revision, leaseCount });
  });

  it('rejects another request under the same key', () => {
    send('k', { case: 'put', value: put('a', '1') });
    for (const request of [
      { case: 'put', value: put('a', '2') },
      { case: 'put', value: put('a', '1', { prevKv: true }) },
      { case: 'deleteRange', value: deleteRange('a', '1') },
    ] as const) {
      expect(send('k', request)).toBe(error('idempotencyKeyReused'));
    }
  });

  it('stores an error caused by the data, but no temporary one', () => {
    const bounded: Request = { case: 'increment', value: increment('n', { by: -1n, min: 0n }) };
    expect(send('bound', bounded)).toBe(error('counterBelowMin'));
    const alarm = (action: number) =>
      member.apply({ case: 'alarm', value: create(AlarmRequestSchema, { action, alarm: 1 }) });
    alarm(1);
    expect(send('full')).toBe(error('noSpace'));
    alarm(2);
    expect(send('full')).toMatchObject(counted(1));
    expect(send('bound', bounded)).toBe(error('counterBelowMin'));
  });

  it('belongs to its user and subject, and needs the permissions of now', () => {
    member.enable({ ann: [['own', READWRITE, 'n']], bob: [['own', READWRITE, 'n']] });
    const callers = [member.as('ann'), member.as('bob'), member.as('bob', 's'), member.as('bob')];
    expect(callers.map((as) => send('k', COUNT, { as }))).toMatchObject([1, 2, 3, 2].map(counted));
    const stale = member.as('ann');
    member.give(auth.revokeRole('bob', 'own'));
    expect(send('k', COUNT, { as: member.as('bob') })).toBe(error('permissionDenied'));
    // The member authenticates this caller again, and proposes the same key.
    expect(send('new', COUNT, { as: stale })).toBe(error('authOldRevision'));
    expect(send('new', COUNT, { as: member.as('ann') })).toMatchObject(counted(4));
    member.give(auth.disable(), undefined, NOW_MS);
    expect(send('new', COUNT, { since: 4 })).toBe(error('idempotencyKeyForgotten'));
  });

  it('is not repeated by a user if its first attempt had none', () => {
    send('k');
    member.enable({ ann: [['own', READWRITE, 'n']] });
    const repeat = (key: string, since: number) =>
      send(key, COUNT, { since, as: member.as('ann') });
    expect(repeat('k', 1)).toBe(error('idempotencyKeyForgotten'));
    // A write without a user may have failed its comparison at this very revision.
    expect(repeat('later', member.machine.revision)).toBe(error('idempotencyKeyForgotten'));
    send('other', COUNT, { as: member.as('ann') });
    expect(repeat('later', member.machine.revision)).toMatchObject(counted(3));
  });

  it('counts for ten minutes, and then leaves the rows', () => {
    flood();
    send('k');
    expect(send('k', COUNT, { afterMs: keepMs })).toMatchObject(counted(1));
    expect(send('k', COUNT, { afterMs: keepMs + 1, since: 1 })).toBe(
      error('idempotencyKeyForgotten'),
    );
    expect(send('k', COUNT, { afterMs: keepMs + 1 })).toMatchObject(counted(2));
    expect(send('k', COUNT, { afterMs: keepMs + 2 })).toMatchObject(counted(2));
    expect(rows().length).toBeLessThanOrEqual(2);
  });

  it('stays within its bytes, with many keys in a row', () => {
    member.put('large', 'x'.repeat(1_500));
    const large: Request = {
      case: 'txn',
      value: txn({ success: [ops.range('large'), ops.put('b')] }),
    };
    for (let round = 0; round < 3; round++) {
      flood(0, `${round}`);
      for (let i = 0; i < 20; i++) send(`large ${round} ${i}`, large);
      expect(rows().reduce((sum, { value }) => sum + value.length, 0)).toBeLessThan(BYTES_MAX);
      expect(rows().length).toBeLessThan(20);
      member.restart();
    }
    // Large results displace each other, but no keys.
    expect(send('large 2 0', large)).toBe(error('idempotentResultLost'));
    expect(send('large 2 19', large)).toMatchObject({ response: { succeeded: true } });
    member.put('large', 'x'.repeat(BYTES_MAX));
    expect(send('huge', large)).toMatchObject({ response: { succeeded: true } });
    expect(send('huge', large)).toBe(error('idempotentResultLost'));
  });

  it('is not repeated once the record may have dropped its key', () => {
    const since = member.machine.revision;
    send('k');
    flood();
    member.machine = installed(member.snapshotChunks());
    expect(send('k', COUNT, { since })).toBe(error('idempotencyKeyForgotten'));
    // These repeats prove that their first attempt came after all dropped keys.
    expect(send('recent', COUNT, { since: member.machine.revision - 9 })).toMatchObject(counted(2));
    expect(send('calm', COUNT, { since, afterMs: doubtMs + 1 })).toMatchObject(counted(3));
  });

  it.each<[string, Request]>([
    [
      'failed comparison',
      { case: 'txn', value: txn({ compare: [LOCK_IS_FREE], success: [ops.put('lock')] }) },
    ],
    ['deletion of nothing', { case: 'deleteRange', value: deleteRange('absent') }],
    ['refused increment', { case: 'increment', value: increment('n', { by: -1n, min: 0n }) }],
  ])('does not repeat a dropped %s, which has changed nothing', (_, request) => {
    member.put('lock', 'holder');
    const since = member.machine.revision;
    for (let i = 0; i < 2_000; i++) send(`poll ${i}`, request);
    expect(member.machine.revision).toBe(since);
    member.apply({ case: 'deleteRange', value: deleteRange('lock') });
    member.put('absent', '');
    member.put('n', '1');
    expect(send('poll 0', request, { since })).toBe(error('idempotencyKeyForgotten'));
  });

  it('does not trust a revision that its client has seen before a restore', () => {
    const since = 1_000_000;
    expect(send('calm', COUNT, { since })).toMatchObject(counted(1));
    send('k');
    flood();
    expect(send('k', COUNT, { since })).toBe(error('idempotencyKeyForgotten'));
  });

  it('does not repeat a dropped grant, which has no revision of its own', () => {
    for (let id = 1n; id < 899n; id++) send(`${id}`, { case: 'leaseGrant', value: grant(id) });
    const again = send('1', { case: 'leaseGrant', value: grant(900n) }, { since: 1 });
    expect(again).toBe(error('idempotencyKeyForgotten'));
  });

  it('stops a first attempt that arrives long after its repeat', () => {
    send('k', COUNT, { since: 1 });
    flood();
    const repeat = (key: string, afterMs = 0) =>
      send(key, COUNT, { since: member.machine.revision, afterMs });
    const results = Array.from({ length: 600 }, (_, i) => repeat(`other ${i}`));
    expect(results.at(-1)).toBe(error('idempotencyKeyForgotten'));
    expect(send('k')).toMatchObject(counted(1));
    expect(repeat('later', doubtMs + 1)).toHaveProperty('response');
  });

  it('is in a backup, with the writes that the backup has', () => {
    send('before');
    const chunks = member.snapshotChunks();
    send('after');
    member.store = new MemoryTableStore();
    const receiver = receiveBackup(member.store);
    for (const chunk of chunks) receiver.write(chunk);
    installBackup(member.store, 0);
    member.machine = new StateMachine(member.store);
    member.enableFeatures();
    expect([send('after'), send('before')]).toMatchObject([2, 1].map(counted));
  });

  it('has no effect behind a downgrade, which leaves no rows', () => {
    send('k');
    const downgrade = (enabled: boolean) => {
      const value = create(DowngradeInfoSetSchema, { enabled, targetVersion: '3.4.0' });
      member.apply({ case: 'downgradeInfoSet', value });
    };
    expect(rows().length).toBe(1);
    member.downgradeTo('sponsorKeys');
    // One level down, the record stays, but the digests of some callers change.
    downgrade(true);
    expect(send('other', COUNT, { since: 1, afterMs: 0 })).toBe(error('idempotencyKeyForgotten'));
    downgrade(false);
    downgrade(true);
    expect([send('k'), member.refusal(COUNT)]).toEqual([error('notLeader'), error('notLeader')]);
    expect(rows()).toEqual([]);
    downgrade(false);
    member.enableFeatures();
    const soon = { since: 1, afterMs: -NOW_MS };
    expect(send('k', COUNT, soon)).toBe(error('idempotencyKeyForgotten'));
    expect(member.found('n')).toEqual(['n=1']);
  });

  it.each(['', 'é', 'a\n', 'x'.repeat(256)])('rejects the key %j', (key) => {
    expect(() => send(key)).toThrow(error('invalidIdempotencyKey'));
  });
});
