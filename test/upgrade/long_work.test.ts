import { expect, it } from 'vitest';
import { StateMachine } from '../../src/server/state/state_machine.ts';
import { MemoryTableStore } from '../../src/server/state/store/memory_store.ts';
import { applyWhole, deleteRange, Single } from '../support/state/single.ts';
import { obsoleteRows, useSmallSlices } from '../support/state/work.ts';
import { importPrevious, PREVIOUS_FEATURE_LEVEL } from './release.ts';

const previous = await importPrevious<{ readonly StateMachine: typeof StateMachine }>(
  "export { StateMachine } from './src/server/state/state_machine.ts';",
);

/** A member of the previous release, with three versions of each key. */
function filled(): Single {
  const member = new Single();
  member.machine = new previous.StateMachine(member.store);
  member.enableFeatures(PREVIOUS_FEATURE_LEVEL);
  for (let i = 0; i < 1_500; i++) member.put(`k${i % 500}`, 'v'.repeat(200), { ttl: 60n });
  member.machine.flush();
  return member;
}

it('the previous release finishes or refuses half a deletion, and agrees with all of it', () => {
  const member = filled();
  const store = new MemoryTableStore();
  store.restore(member.store.image());
  const data = member.encode({ case: 'deleteRange', value: deleteRange('k', 'l') }, 2, 1);
  const entry = { index: member.machine.appliedIndex + 1, term: 1, data };
  member.machine.apply(entry);
  useSmallSlices();
  const interrupted = new StateMachine(store);
  while (!interrupted.isTorn) interrupted.apply(entry);
  // Long entries came with the release of level 6.
  const refuses = PREVIOUS_FEATURE_LEVEL < 6;
  if (refuses) expect(() => new previous.StateMachine(store)).toThrow(/a later release/);
  applyWhole(new (refuses ? StateMachine : previous.StateMachine)(store), entry);
  const rolledBack = new previous.StateMachine(store);
  expect([rolledBack.chain, rolledBack.keyCount]).toEqual([member.machine.chain, 0]);
});

it.each([
  ['this release', previous.StateMachine, StateMachine],
  ['the previous release', StateMachine, previous.StateMachine],
])('%s finishes a compaction of the other, wherever that stopped', (_, First, Second) => {
  const member = filled();
  member.delete('k1', 'k3');
  member.put('last');
  member.compact(member.machine.revision);
  member.machine.flush();
  const expected = member.machine.hashKv(0);
  useSmallSlices();
  for (const first = new First(member.store); first.compactSlice(); ) {
    const store = new MemoryTableStore();
    store.restore(member.store.image());
    const second = new Second(store);
    while (second.compactSlice());
    expect(obsoleteRows(store, second.compactRevision)).toEqual([]);
    expect(second.hashKv(0)).toEqual(expected);
  }
});
