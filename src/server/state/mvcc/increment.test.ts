import { beforeEach, describe, expect, it } from 'vitest';
import { withEvents } from '../../../../test/support/state/events.ts';
import { increment, ops, Single } from '../../../../test/support/state/single.ts';
import { INTERNAL } from '../../../shared/api/auth/caller.ts';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import type { IncrementResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { levelOf } from '../../../shared/config/features.ts';
import { IdempotencyDigests } from '../idempotency/digests.ts';

const MAX = 2n ** 63n - 1n;
const MIN = -(2n ** 63n);

describe('increment', () => {
  let member: Single;
  beforeEach(() => {
    member = new Single();
    member.enableFeatures();
  });
  const beforeDeadlines = () => {
    member = new Single();
    member.enableFeatures(levelOf('deadlines') - 1);
  };
  const apply = (...of: Parameters<typeof increment>) =>
    member.apply({ case: 'increment', value: increment(...of) });
  const add = (...of: Parameters<typeof increment>) => {
    const { response, error } = apply(...of);
    return error?.message ?? (response as IncrementResponse).value;
  };

  it('counts from 0 in decimal digits, by 1 unless the request says otherwise', () => {
    expect([add('n'), add('n', { by: 0n }), add('n', { by: -5n })]).toEqual([1n, 1n, -4n]);
    expect(member.found('n')).toEqual(['n=-4']);
    member.put('n', '007');
    expect(add('n')).toBe(8n);
  });

  it('is a put for watchers', () => {
    const { events, revision } = withEvents(apply('n'));
    expect(events).toMatchObject([{ type: 0, kv: { version: 1n, modRevision: BigInt(revision) } }]);
  });

  it.each(['', ' 1', '1\n', '+1', '1.0', '1e3', '0x10', '-', `${MAX + 1n}`, '1'.repeat(5_000)])(
    'rejects the value %j, and changes nothing',
    (value) => {
      member.put('n', value);
      const { revision } = member.machine;
      expect(add('n', { by: -2n })).toBe(ERRORS.notACounter[1]);
      expect(member.machine.revision).toBe(revision);
    },
  );

  it('uses all 64 bits, and no more', () => {
    expect([add('up', { by: MAX }), add('up')]).toEqual([MAX, ERRORS.counterOverflow[1]]);
    expect(add('down', { by: MIN })).toBe(MIN);
    expect(add('down', { by: -1n })).toBe(ERRORS.counterOverflow[1]);
    expect(add('down', { by: MAX })).toBe(-1n);
  });

  it('stays within its bounds, which may be 0', () => {
    expect(add('n', { by: -1n, min: 0n })).toBe(ERRORS.counterBelowMin[1]);
    expect(add('n', { max: 0n })).toBe(ERRORS.counterAboveMax[1]);
    expect(member.found('n')).toEqual([]);
    expect(add('n', { by: 2n, min: 2n, max: 2n })).toBe(2n);
    expect(add('n', { min: 9n, max: 8n })).toBe(ERRORS.crossedBounds[1]);
  });

  it('gives a key that it creates a lease where it has no deadlines, and keeps any other', () => {
    beforeDeadlines();
    const [lease] = apply('n', { ttl: 60n }).granted;
    expect(lease?.ttlSeconds).toBe(60n);
    expect(apply('n', { ttl: 5n }).granted).toEqual([]);
    member.put('lasting', '1');
    expect(apply('lasting', { ttl: 5n }).granted).toEqual([]);
    member.revoke(lease?.id ?? 0n);
    expect(member.found('a', 'z')).toEqual(['lasting=2']);
    expect(add('n', { ttl: -1n })).toBe(ERRORS.negativeTtl[1]);
  });

  it.each([
    [levelOf('ensureTtl') - 1, 0],
    [levelOf('ensureTtl'), 1],
  ])(
    'with ensure_ttl at level %i sets %i missing deadline, and replaces no lease',
    (level, count) => {
      member = new Single();
      member.enableFeatures(level);
      member.grant(7n);
      member.put('leased', '1', { lease: 7n });
      member.put('lasting', '1');
      for (const key of ['leased', 'lasting', 'lasting']) {
        member.apply({
          case: 'increment',
          value: { ...increment(key, { ttl: 60n }), ensureTtl: true },
        });
      }
      member.revoke(7n);
      expect([member.found('a', 'z'), member.machine.deadlines.count]).toEqual([
        ['lasting=3'],
        count,
      ]);
    },
  );

  it('has the same fingerprint at a member that ignores ensure_ttl', () => {
    const digestsOf = (ensureTtl: boolean) =>
      new IdempotencyDigests(1).of(
        { key: 'k', since: 0 },
        INTERNAL,
        Object.assign(increment('n'), { ensureTtl }),
      );
    expect(digestsOf(true)).toEqual(digestsOf(false));
  });

  it('passes the id of a lease that a client has chosen', () => {
    beforeDeadlines();
    const id = apply('a', { ttl: 60n }).granted[0]?.id ?? 0n;
    member.grant(id + 2n);
    expect(apply('b', { ttl: 60n }).granted[0]?.id).toBe(id + 3n);
  });

  it('takes its whole transaction back if it fails', () => {
    const order = [
      ops.increment('orders', { ttl: 9n }),
      ops.increment('stock', { by: -1n, min: 0n }),
    ];
    expect(member.txn({ success: order })).toBe(ERRORS.counterBelowMin[1]);
    expect([member.found('a', 'z'), member.machine.leaseCount]).toEqual([[], 0]);
    expect(apply('stock').granted).toEqual([]);
    expect(member.txn({ success: order })).toMatchObject({
      responses: [{ response: { value: { value: 1n } } }, { response: { value: { value: 0n } } }],
    });
  });

  it.each([
    ['an increment', [3, 0x0a, 1, 0x6e]],
    ['other bytes', [1, 0xff]],
  ])('is an unknown field beside members of an earlier release, with %s', (_, field) => {
    const mixed = new Single();
    mixed.enableFeatures(1);
    const op = {
      ...ops.put('a', '1'),
      $unknown: [{ no: 15, wireType: 2, data: Uint8Array.from(field) }],
    };
    expect(mixed.txn({ success: [ops.txn({ success: [op] })] })).toMatchObject({ succeeded: true });
    expect(mixed.found('a', 'z')).toEqual(['a=1']);
  });

  it('counts as a put of its key in a transaction', () => {
    for (const other of [ops.increment('n'), ops.put('n'), ops.delete('a', 'z')]) {
      expect(member.txn({ success: [ops.increment('n'), other] })).toBe(ERRORS.duplicateKey[1]);
    }
  });
});
