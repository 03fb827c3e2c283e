import { expect, it } from 'vitest';
import { ops, Single } from '../../../../test/support/state/single.ts';
import {
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
} from '../../../shared/api/gen/rpc_pb.ts';
import { seededPrng } from '../../../shared/lib/prng.ts';

const OLDEST = { sortTarget: Target.CREATE, sortOrder: Order.ASCEND, limit: 1n };

it.each([1, 2])('a kept order gives the responses of a scan (seed %i)', (seed) => {
  const prng = seededPrng(seed);
  const below = (end: number) => Math.floor(prng.next() * end);
  const key = () => `${'pqqqr'[below(5)]}/${below(120)}`;
  const state = new Single();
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
