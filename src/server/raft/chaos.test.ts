import { expect, test } from 'vitest';
import { cases } from '../../../test/support/cases.ts';
import { chaos, converge } from '../../../test/support/raft/chaos.ts';
import { EntryKind } from './message.ts';

const SEEDS = cases(60);

test('safety holds under random faults, and the group converges once the faults end', () => {
  const total = { committed: 0, terms: 0, configurations: 0, installed: 0, reads: 0 };
  for (let seed = 1; seed <= SEEDS; seed++) {
    try {
      const run = chaos(seed);
      converge(run);
      total.committed += run.committed.size;
      total.terms += run.leaders.size;
      total.reads += run.readsAnswered;
      for (const { outputs } of run.net.members.values()) {
        const entries = outputs.flatMap(({ committedEntries: apply }) => apply);
        total.configurations += entries.filter(({ kind }) => kind === EntryKind.confChange).length;
        total.installed += outputs.filter(({ persist }) => persist?.snapshot != null).length;
      }
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error });
    }
  }
  // The faults must leave room for progress, or nothing was tested.
  expect(total.committed).toBeGreaterThan(cases(1_000));
  expect(total.terms).toBeGreaterThan(cases(60));
  expect(total.configurations).toBeGreaterThan(cases(60));
  expect(total.installed).toBeGreaterThan(cases(10));
  expect(total.reads).toBeGreaterThan(cases(500));
});
