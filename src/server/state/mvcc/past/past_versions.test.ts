import fc from 'fast-check';
import { expect, it } from 'vitest';
import { cases } from '../../../../../test/support/cases.ts';
import { brief, ops, range, Single } from '../../../../../test/support/state/single.ts';
import { useSmallSlices } from '../../../../../test/support/state/work.ts';
import { NOBODY } from '../../../../shared/api/auth/caller.ts';
import { RangeRequest_SortOrder as Order } from '../../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../../shared/config.ts';
import { intBetween, seededPrng } from '../../../../shared/lib/prng.ts';
import { StateMachine } from '../../state_machine.ts';

/** A store with many old tombstones, and far more history than its cache holds. */
function readsThePast(seed: number): void {
  const prng = seededPrng(seed);
  const member = new Single();
  const live = new Map<string, string>();
  const change = (deletedShare: number) => {
    const key = `k${intBetween(prng, 100, 399)}`;
    const value = String(prng.next()).repeat(prng.next() < 0.1 ? 60 : 1);
    const isDeleted = prng.next() < deletedShare;
    if (isDeleted) live.delete(key);
    else live.set(key, value);
    member.txn({ success: [isDeleted ? ops.delete(key) : ops.put(key, value)] });
    if (prng.next() < 0.05) member.machine.flush();
  };
  member.enableFeatures();
  for (let i = 0; i < 900; i++) change(i < 500 ? 0 : 0.7);
  const revision = BigInt(member.machine.revision);
  const expected = [...live].map(([key, value]) => `${key}=${value}`).sort();
  for (let left = intBetween(prng, 1, 300); left > 0; left--) change(0.5);
  member.machine.flush();
  const memory = { ...limits, historyCacheBytesMax: 60_000 };
  member.machine = new StateMachine(member.store, { memory, needsPrevKv: () => false });
  for (const sortOrder of [Order.ASCEND, Order.DESCEND]) {
    const limit = intBetween(prng, 1, expected.length);
    const request = range('k', 'l', { revision, sortOrder, limit: BigInt(limit) });
    const reading = member.machine.reads.range(request, NOBODY)();
    let step = reading.next();
    for (; !step.done; step = reading.next()) change(0.5);
    const sorted = sortOrder === Order.ASCEND ? expected : expected.toReversed();
    expect(step.value.kvs.map(brief)).toEqual(sorted.slice(0, limit));
    expect(step.value.count).toBe(BigInt(expected.length));
  }
}

it('a count of the past follows history, whatever changes in its pauses', () => {
  useSmallSlices();
  Object.assign(limits, { historyRowBytes: 100, largeVersionBytes: 30, keyCountsBytesMax: 2_000 });
  const prng = seededPrng(1);
  const member = new Single();
  const change = () => {
    const [key, value] = [`k${intBetween(prng, 100, 499)}`, 'v'.repeat(intBetween(prng, 0, 40))];
    member.txn({ success: [prng.next() < 0.3 ? ops.delete(key) : ops.put(key, value)] });
    if (prng.next() < 0.05) member.machine.flush();
  };
  member.enableFeatures();
  for (let i = 0; i < 600; i++) change();
  for (let round = 0; round < 20; round++) {
    const [revision, { length }] = [BigInt(member.machine.revision), member.found('k2', 'l')];
    for (let i = 0; i < 10 * round; i++) change();
    const request = range('k2', 'l', { revision, countOnly: true });
    const reading = member.machine.reads.range(request, NOBODY)();
    let step = reading.next();
    for (; !step.done; step = reading.next()) change();
    expect(step.value.count).toBe(BigInt(length));
  }
});

it('a page of the past has the keys of its revision, whatever changes in its pauses', () => {
  useSmallSlices();
  Object.assign(limits, { tombstoneSearchBytesMax: 8_000, historyCacheRowsMax: 8 });
  fc.assert(fc.property(fc.noBias(fc.nat()), readsThePast), {
    numRuns: cases(40),
    endOnFailure: true,
  });
});
