import { expect, test } from 'vitest';
import { StorageLossError } from '../../src/server/raft/storage_loss.ts';
import { InvariantError } from '../../src/shared/lib/assert.ts';
import { chaos, converge } from '../support/raft/chaos.ts';
import { withActive } from './index.ts';

/**
 * Mutants that this small simulation always exposes; the others need a scenario or the simulator.
 */
test.each([
  'vote-twice-in-term',
  'vote-ignores-log',
  'read-without-round',
  'append-skips-conflict-check',
  'truncate-committed',
])('random faults reveal %s', (name) => {
  const finds = (seed: number) => {
    try {
      converge(chaos(seed));
      return false;
    } catch (error) {
      // No member loses data here, so such a report is a violation too.
      if (error instanceof InvariantError || error instanceof StorageLossError) return true;
      throw error;
    }
  };
  const seeds = Array.from({ length: 100 }, (_, i) => i + 1);
  expect(withActive([name], () => seeds.some(finds))).toBe(true);
});
