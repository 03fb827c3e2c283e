import { expect, it } from 'vitest';
import { ops, range, Single } from '../../../../test/support/state/single.ts';
import { useSmallSlices } from '../../../../test/support/state/work.ts';
import { NOBODY } from '../../../shared/api/auth/caller.ts';
import {
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { intBetween, seededPrng } from '../../../shared/lib/prng.ts';
import { StateMachine } from '../state_machine.ts';
import { CreationOrder, CreationOrders } from './creation_order.ts';
import { KeyCounts } from './key_counts.ts';

const OLDEST = { sortTarget: Target.CREATE, sortOrder: Order.ASCEND, limit: 1n };

it.each([
  [1, 1_000_000],
  [2, 4_000],
  [3, 1_500],
])('a kept order gives the responses of a scan (seed %i, %i bytes)', (seed, bytes) => {
  const prng = seededPrng(seed);
  const below = (end: number) => Math.floor(prng.next() * end);
  const key = () => `${'pqqqr'[below(5)]}/${below(120)}`;
  const state = new Single();
  const memory = { ...limits, creationOrdersBytesMax: bytes };
  state.machine = new StateMachine(state.store, { memory, needsPrevKv: () => false });
  const near = () => (below(2) ? 0n : BigInt(state.machine.revision + 1 - below(below(300))));
  for (let step = 0; step < 700; step++) {
    const puts = [...new Set([key(), key(), key(), key()])].map((name) => ops.put(name, `${step}`));
    const fails = below(200) === 0 ? [ops.increment('n', { by: 9n, max: 1n })] : [];
    state.txn({ success: [...puts, ops.range('q/', 'q0', OLDEST), ...fails] });
    const first = key();
    state.delete(first, `${first}~`);
    if (below(50) === 0) state.machine.flush();
    const request = {
      ...{ ...OLDEST, sortOrder: below(3), limit: BigInt(1 + below(6)), revision: near() },
      ...{ minCreateRevision: near(), maxCreateRevision: near() },
    };
    // Every key passes this filter, which only a scan can apply.
    const scanned = state.range('q/', 'q0', { ...request, minModRevision: 1n });
    expect(state.range('q/', 'q0', request)).toEqual(scanned);
  }
});

it.each([1_000_000, 2_000])(
  'an order has the changes in the pauses of its scan (%i bytes)',
  (bytes) => {
    useSmallSlices();
    const prng = seededPrng(bytes);
    const key = () => `q/${intBetween(prng, 100, 199)}`;
    const state = new Single();
    const change = () => {
      const fails = prng.next() < 0.2 ? [ops.increment('n', { by: 9n, max: 1n })] : [];
      state.txn({ success: [prng.next() < 0.3 ? ops.delete(key()) : ops.put(key()), ...fails] });
    };
    const memory = { ...limits, creationOrdersBytesMax: bytes };
    for (let i = 0; i < 200; i++) change();
    for (let round = 0; round < 40; round++) {
      state.machine.flush();
      state.machine = new StateMachine(state.store, { memory, needsPrevKv: () => false });
      const request = { ...OLDEST, sortOrder: 1 + (round % 2), limit: 5n };
      for (const _ of state.machine.reads.range(range('q/', 'q0', request), NOBODY)()) change();
      const scanned = state.range('q/', 'q0', { ...request, minModRevision: 1n });
      expect(state.range('q/', 'q0', request)).toEqual(scanned);
    }
  },
);

it('orders stay within their memory, and one that is not used gives way', () => {
  const orders = new CreationOrders(20_000);
  const keys = { currentRevision: 999, counts: new KeyCounts(0, 999, 0), summary: () => null };
  const ask = (prefix: string, limit: bigint) => {
    const request = range(`${prefix}/`, `${prefix}0`, { ...OLDEST, limit });
    const wanted = { start: request.key, end: request.rangeEnd };
    if (orders.select(wanted, request, 999)) return true;
    const order = new CreationOrder(wanted, request, 999);
    for (let i = 1; i < 999; i++) order.add(`${prefix}/${i}`, i);
    orders.keep(order, wanted, request, keys);
    expect(orders.bytes).toBeLessThanOrEqual(orders.bytesMax);
    return false;
  };
  for (const prefix of 'abcd') ask(prefix, 1n);
  expect([...'abcd'].map((prefix) => ask(prefix, 30n))).not.toContain(false);
  for (let i = 0; i < 100; i++) ask('a', 1n);
  expect([ask('e', 128n), ask('e', 128n), ask('a', 30n)]).toEqual([false, true, true]);
});

/** The work of the store for each contender of etcd's own recipe, which sorts in its requests. */
function workPerContender(length: number): number {
  const state = new Single();
  const keys = Array.from({ length }, (_, i) => `q/${(i * 7_919) % length}`);
  const before = (i: number) => {
    const older = { ...OLDEST, sortOrder: Order.DESCEND, maxCreateRevision: BigInt(i + 1) };
    return state.found('q/', 'q0', older);
  };
  for (const [i, key] of keys.entries()) {
    state.txn({ success: [ops.put(key), ops.range('q/', 'q0', OLDEST)] });
    expect(before(i)).toEqual(i > 0 ? [`${keys[i - 1]}=`] : []);
  }
  const joining = state.machine.budget.total;
  state.machine.flush();
  state.restart();
  for (const [i, key] of keys.entries()) {
    expect(before(i)).toEqual([]);
    state.delete(key);
  }
  return (joining + state.machine.budget.total) / length;
}

it('a contender costs no more in a long queue than in a short one', () => {
  expect(workPerContender(1_000)).toBeLessThan(1.2 * workPerContender(100));
});
