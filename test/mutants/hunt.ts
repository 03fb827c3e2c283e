import { expect, test } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import type { Profile } from '../sim/plan.ts';
import { reportOf } from '../sim/report.ts';
import { runSeeds, type SeedRange } from '../sim/run.ts';
import type { RunReport } from '../sim/simulation.ts';
import type { EdgeHunt } from './hunts.ts';
import { withActive } from './index.ts';

/** A bug that takes more runs than this to find could also survive a night of real use. */
const SEEDS_MAX = 500;
const FIRST_SEED = 880;
/** Near the seeds that expose the rarest mutants, so that the suite is quick. */
const NEAR_SEEDS: Readonly<Record<string, number>> = {
  'persisted-aba': 1_955,
  'install-stale-snapshot': 3_401,
  'epoch-ignored': 1_396,
  'conf-change-while-pending': 1_331,
  'keepalive-unconfirmed': 1_063,
  'renew-while-ending': 1_102,
  'lease-expiry-ignores-generation': 1_710,
  'lease-revoked-in-pieces': 1_019,
  'watch-starved': 1_003,
  'watch-repeat-after-snapshot': 949,
  'v2-picture-torn': 908,
  'read-before-own-term-commit': 927,
  'step-down-missing': 951,
  'compaction-drops-tombstone': 930,
  'answers-before-replay': 951,
  'quorum-read-ignores-log': 927,
  'auth-nested-unchecked': 908,
  'quorum-read-by-old-reply': 1_001,
  'learner-left-awake': 1_228,
  'removed-learner-waits': 916,
};

/**
 * Runs of the profile must expose each mutant.
 * @param size the number of members; null: the seed decides
 */
export function hunt(profile: Profile, names: readonly string[], size: number | null = null): void {
  test.each(names)('the simulator reveals %s', async (name) => {
    await expose(name, { first: NEAR_SEEDS[name] ?? FIRST_SEED, size, profile });
  });
}

export function huntAtTheEdge(hunts: Readonly<Record<string, EdgeHunt>>): void {
  test.each(Object.entries(hunts))('the simulator reveals %s', async (name, wanted) => {
    const { seed: first, size = null, breaks } = wanted;
    const failure = await expose(name, { first, size, profile: 'edge' });
    expect(breaks, reportOf(failure, name)).toContain(failure.violation?.invariant);
  });
}

async function expose(name: string, runs: Omit<SeedRange, 'count' | 'step'>): Promise<RunReport> {
  const range = { ...runs, count: SEEDS_MAX, step: 1 };
  const { seeds, failure } = await withActive([name], () => runSeeds(range));
  expect(failure, `${name} is still hidden after ${seeds} seeds`).not.toBeNull();
  const found = must(failure, 'not found');
  console.log(`${name}: ${found.violation?.invariant} at seed ${found.seed}, after ${seeds}`);
  return found;
}
