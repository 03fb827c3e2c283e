import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { Guarded, READ, refusalOf } from '../../../../test/support/state/auth.ts';
import {
  increment,
  installed,
  leaseInfo,
  ops,
  range,
  Single,
} from '../../../../test/support/state/single.ts';
import { DEADLINE_REQUIRED } from '../../../shared/api/deadline.ts';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import {
  DeadlinesToLeasesSchema,
  DowngradeInfoSetSchema,
  KeysExpireSchema,
} from '../../../shared/api/gen/command_pb.ts';
import { ReadLeasesRequestSchema } from '../../../shared/api/gen/read_lease_pb.ts';
import type { RangeResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { levelOf } from '../../../shared/config/features.ts';
import { limits } from '../../../shared/config.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import { intBetween, seededPrng } from '../../../shared/lib/prng.ts';
import { runWhole } from '../../../shared/lib/sliced.ts';
import { ALL_KEYS } from '../mvcc/key_range.ts';
import type { StateMachine } from '../state_machine.ts';
import { UndoLog } from '../store/undo_log.ts';
import { OVERDUE } from './overdue.ts';

const START_MS = Date.UTC(2030, 0, 1);

let member: Single;
beforeEach(() => {
  member = new Single();
  member.timeMs = START_MS;
  member.enableFeatures();
});

const kvOf = (key: string) =>
  (member.range(key, '', { withDeadlines: true }) as RangeResponse).kvs[0];
const leaseOf = (key: string) => kvOf(key)?.lease ?? 0n;
const listed = ({ deadlines }: StateMachine) =>
  [...deadlines.upTo(Infinity)].map(({ key, atMs }) => `${textOf(key)} ${atMs - START_MS}`);
const overdue = (key: string, end = '') =>
  member.machine.reads.overdueFor({ case: 'requestRange', value: range(key, end) }, member.timeMs);
const expire = (leaseIds: readonly bigint[]) =>
  member.apply({
    case: 'keysExpire',
    value: create(KeysExpireSchema, { leaseIds: [...leaseIds] }),
  });
const downgrade = () =>
  member.answer({
    case: 'downgradeInfoSet',
    value: create(DowngradeInfoSetSchema, { enabled: true, targetVersion: '3.4.0' }),
  });

function rowCount(): number {
  member.machine.flush();
  return member.store.count('deadline', ALL_KEYS);
}

describe('a deadline', () => {
  it('of a foreign key does not keep a user from listing the leases', () => {
    const guarded = new Guarded();
    guarded.enableFeatures();
    guarded.put('foreign', '', { ttl: 3n });
    guarded.enable({ app: [['app', READ, 'app/', 'app0']] });
    expect(listed(guarded.machine)).toHaveLength(1);
    const list = () => runWhole(guarded.machine.reads.leases(guarded.as('app')));
    expect(refusalOf(list)).toBeNull();
  });

  it('counts from the time of its command, or is given as a time', () => {
    member.put('a', '', { ttl: 3n });
    member.put('b', '', { ttlMs: 1_500n, ...DEADLINE_REQUIRED });
    member.txn({ success: [ops.put('c', '', { deadlineMs: BigInt(START_MS + 7) })] });
    member.apply({ case: 'increment', value: increment('d', { ttl: 2n }) });
    expect(listed(member.machine)).toEqual(['c 7', 'b 1500', 'd 2000', 'a 3000']);
    expect([kvOf('b')?.deadlineMs, member.machine.leaseCount]).toEqual([
      BigInt(START_MS + 1_500),
      0,
    ]);
  });

  it.each([
    [{ ttl: -1n }, 'negativeTtl'],
    [{ ttl: 1n, ttlMs: 1n }, 'severalExpiries'],
    [{ ttl: 1n, lease: 7n }, 'severalExpiries'],
    [{ ttl: 1n, ignoreLease: true }, 'severalExpiries'],
    [{ deadlineMs: BigInt(START_MS / 1000) }, 'deadlineTooEarly'],
    [{ ttl: 9_000_000_001n }, 'leaseTtlTooLarge'],
  ] as const)('is refused as %o', (fields, error) => {
    expect(member.put('a', '', fields)).toBe(ERRORS[error][1]);
  });

  it('becomes a lease if it is beyond the index', () => {
    member.put('a', '', { ttl: 9_000_000_000n });
    expect(member.machine.lease(leaseOf('a'))?.ttlSeconds).toBe(9_000_000_000n);
  });

  it('stays with ignore_lease, its own id and an increment, and ends with any other put', () => {
    member.put('a', '1', { ttl: 3n });
    member.put('a', '2', { ignoreLease: true });
    member.put('a', '3', { lease: leaseOf('a') });
    member.apply({ case: 'increment', value: increment('a', { ttl: 9n }) });
    expect([listed(member.machine), member.machine.leaseCount]).toEqual([['a 3000'], 0]);
    member.put('a', '5');
    expect(listed(member.machine)).toEqual([]);
  });

  it('is a lease to a client: it has a TTL and a key, can be revoked, and takes more keys', () => {
    member.put('a', '', { ttl: 60n });
    member.put('b', '', { ttl: 60n });
    const [a, b] = [leaseOf('a'), leaseOf('b')];
    const info = { grantedTtl: 60n, keys: [utf8('a')], deadlineMs: START_MS + 60_000 };
    expect(leaseInfo(member.machine, a, true)).toMatchObject(info);
    expect(member.grant(a)).toBe(ERRORS.leaseExists[1]);
    member.revoke(a);
    member.timeMs += 20_000;
    member.txn({ success: [ops.delete('b'), ops.put('c', '', { lease: b })] });
    expect(leaseInfo(member.machine, b, true)).toMatchObject({ ttl: 40n, keys: [utf8('c')] });
    expect([member.found('a', 'z'), listed(member.machine)]).toEqual([['c='], []]);
  });

  it('becomes a lease with its full TTL at a renewal', () => {
    member.put('a', '', { ttl: 60n });
    member.timeMs += 59_000;
    const value = create(DeadlinesToLeasesSchema, { leaseIds: [leaseOf('a')], isRenewal: true });
    const { granted, changes } = member.apply({ case: 'deadlinesToLeases', value });
    expect([granted, changes]).toMatchObject([[{ id: leaseOf('a'), ttlSeconds: 60n }], []]);
  });

  it('excludes read leases, as a lease does', () => {
    const declare = (prefix: string) =>
      member.answer({
        case: 'readLeases',
        value: create(ReadLeasesRequestSchema, { declare: [utf8(prefix)] }),
      });
    member.put('a/1', '', { ttl: 1n });
    expect(declare('a/')).toBe(ERRORS.prefixHasLeases[1]);
    declare('b/');
    expect(member.put('b/1', '', { ttl: 1n })).toBe(ERRORS.leaseUnderSeal[1]);
    expect(listed(member.machine)).toEqual(['a/1 1000']);
  });
});

describe('an overdue key', () => {
  beforeEach(() => {
    member.put('a', '1', { ttl: 1n });
    member.put('b', '1', { ttl: 2n });
    member.timeMs += 1_000;
  });

  it('stops every command that meets it, and no other', () => {
    const refused = [
      member.put('a'),
      member.put('c', '', { lease: leaseOf('a') }),
      member.delete('0', 'z'),
      member.revoke(leaseOf('a')),
      member.answer({ case: 'increment', value: increment('a') }),
      member.txn({ compare: [{ key: utf8('a') }], success: [ops.put('c')] }),
      member.txn({ success: [ops.put('c')], failure: [ops.txn({ success: [ops.range('a')] })] }),
    ];
    expect(new Set(refused)).toEqual(new Set([OVERDUE.message]));
    const past = ops.range('a', '', { revision: 2n });
    expect(member.txn({ success: [past, ops.delete('b', 'z')] })).toMatchObject({
      succeeded: true,
    });
  });

  it('is deleted at a revision, but not early, and not once it is replaced', () => {
    const [a, b] = [leaseOf('a'), leaseOf('b')];
    expect(expire([b, a])).toMatchObject({
      revision: 4,
      changes: [{ version: { deleted: true } }],
    });
    member.put('b', '2', { ttl: 5n });
    member.timeMs += 1_000;
    expect([expire([a, b]).changes, member.found('a', 'z')]).toEqual([[], ['b=2']]);
  });

  it('is found among many by the keys of a small range, and a large range takes the oldest', () => {
    const many = limits.overdueSearchKeysMax + 1;
    for (let i = 0; i < many; i++) member.put(`due/${i}`, '', { ttlMs: 1n });
    for (let i = 0; i < many; i++) member.put(`lasting/${i}`);
    member.timeMs += 1_000;
    expect([overdue('b', 'c'), overdue('c', 'd')]).toEqual([[leaseOf('b')], []]);
    for (let ids = overdue('l', 'm'); ids.length > 0; ids = overdue('l', 'm')) expire(ids);
    expect(member.machine.deadlines.count).toBeLessThanOrEqual(limits.expiriesPerCommand);
    expect(member.machine.keyCount - member.machine.deadlines.count).toBe(many);
  });
});

describe('the index', () => {
  it.each([1, 2, 3])(
    'follows the keys through rollbacks, restarts and snapshots: seed %i',
    (seed) => {
      const prng = seededPrng(seed);
      const model = new Map<string, number>();
      const expected = () => [...model].map(([key, ms]) => `${key} ${ms}`).sort();
      let open = { snapshot: member.machine.openSnapshot(), keys: expected() };
      for (let step = 0; step < 2_000; step++) {
        const key = `key/${intBetween(prng, 0, 300)}`.padEnd(step % 97 === 0 ? 1_000 : 0, '.');
        const ttlMs = BigInt(intBetween(prng, 1, step % 2 === 0 ? 20 : 5_000));
        const draw = prng.next();
        member.timeMs += intBetween(prng, 0, 3);
        if (draw < 0.1) {
          const ids = member.machine.reads.overdueIn(null, member.timeMs);
          const due = [...model].filter(([, ms]) => START_MS + ms <= member.timeMs);
          expect(expire(ids).changes).toHaveLength(due.length);
          for (const [each] of due) model.delete(each);
        } else if (draw < 0.2) {
          member.txn({ success: [ops.put(key, '', { ttlMs }), ops.increment('n', { max: 0n })] });
        } else if (draw < 0.3) {
          if (member.delete(key) !== OVERDUE.message) model.delete(key);
        } else if (draw < 0.33) {
          member.machine.flush();
        } else if (draw < 0.34) {
          expect(listed(installed(member.snapshotChunks(open.snapshot))).sort()).toEqual(open.keys);
          member.machine.flush();
          member.restart();
          open = { snapshot: member.machine.openSnapshot(), keys: expected() };
        } else if (member.put(key, '', { ttlMs }) !== OVERDUE.message) {
          model.set(key, member.timeMs - START_MS + Number(ttlMs));
        }
        expect(member.machine.deadlines.firstMs).toBe(START_MS + Math.min(...model.values()));
      }
      expect(listed(member.machine).sort()).toEqual(expected());
      open.snapshot.close();
      member.timeMs += 5_000;
      while (member.machine.keyCount > 0)
        expire(member.machine.reads.overdueIn(null, member.timeMs));
      expect([rowCount(), member.store.count('deadline_kept', ALL_KEYS)]).toEqual([1, 0]);
    },
  );

  it('packs its rows, and gives keys with one deadline different ids', () => {
    const deadlineMs = BigInt(START_MS + 1);
    for (let i = 0; i < 1_000; i++) member.put(`login/${i}`, '', { deadlineMs });
    const deadlines = [...member.machine.deadlines.upTo(START_MS + 1)];
    expect(new Set(deadlines.map(({ id }) => id)).size).toBe(1_000);
    expect(rowCount()).toBeLessThan(25);
  });

  it('changes each row once for a page of deleted keys', () => {
    const count = 500;
    const undoSteps = (fields: { ttl?: bigint }) => {
      for (let i = 0; i < count; i++) member.put(`login/${(i * 389) % count}`, '', fields);
      const rows = rowCount();
      const record = vi.spyOn(UndoLog.prototype, 'record');
      member.delete('login/', 'login0');
      const steps = record.mock.calls.length;
      record.mockRestore();
      return steps - rows;
    };
    member.put('other', '', { ttl: 60n });
    expect(undoSteps({ ttl: 60n })).toBeLessThan(undoSteps({}) + 10);
    expect(listed(member.machine)).toEqual(['other 60000']);
  });

  it('takes no key of a lease for its own in a deletion', () => {
    member.grant(7n);
    member.put('a', '', { lease: 7n });
    member.put('b', '', { ttl: 60n });
    member.put('c', '', { ttl: 60n });
    member.delete('a', 'c');
    expect(leaseInfo(member.machine, 7n, true)?.keys).toEqual([]);
    expect(listed(member.machine)).toEqual(['c 60000']);
  });
});

describe('an earlier release', () => {
  beforeEach(() => member.downgradeTo('deadlines'));

  it('gets leases and no row at a downgrade', () => {
    member.put('a', '', { ttl: 60n });
    member.timeMs += 500;
    downgrade();
    expect([member.machine.lease(leaseOf('a'))?.ttlSeconds, rowCount()]).toEqual([60n, 0]);
    expect(expire([leaseOf('a')]).error?.message).toBe(ERRORS.internal[1]);
  });

  it('is refused while one command cannot turn all deadlines into leases', () => {
    for (let i = 0; i <= limits.expiriesPerCommand; i++) member.put(`${i}`, '', { ttl: 60n });
    expect(downgrade()).toBe(ERRORS.deadlinesBeforeDowngrade[1]);
    expect(member.machine.supports('deadlines')).toBe(true);
  });

  it('ignores the fields of a client, and so does this one at its level', () => {
    member = new Single();
    member.enableFeatures(levelOf('deadlines') - 1);
    member.put('a', '', { ttl: 1n, deadlineMs: 1n });
    expect([leaseOf('a'), member.found('a')]).toEqual([0n, ['a=']]);
  });
});
