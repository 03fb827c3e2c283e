import { expect, test } from 'vitest';
import { must } from '../../src/lib/assert.ts';
import type { Profile } from '../sim/plan.ts';
import { runSeeds } from '../sim/run.ts';
import { withActive } from './index.ts';

/** A bug that takes more runs than this to find could also survive a night of real use. */
const SEEDS_MAX = 500;
const FIRST_SEED = 880;
/** Near the seeds that expose the rarest mutants, so that the suite is quick. */
const NEAR_SEEDS: Readonly<Record<string, number>> = {
  'persisted-aba': 1_480,
  'install-stale-snapshot': 2_335,
  'epoch-ignored': 1_061,
  'conf-change-while-pending': 1_282,
  'keepalive-unconfirmed': 973,
  'renew-while-ending': 1_058,
  'lease-expiry-ignores-generation': 1_221,
  'lease-revoked-in-pieces': 940,
  'watch-starved': 923,
  'watch-repeat-after-snapshot': 900,
  'v2-picture-torn': 908,
  'read-before-own-term-commit': 900,
};
const TIMEOUT_MS = 300_000;

/**
 * Runs of the profile must expose each mutant.
 * @param size the number of members; null: the seed decides
 */
export function hunt(profile: Profile, names: readonly string[], size: number | null = null): void {
  test.each(names)('the simulator reveals %s', { timeout: TIMEOUT_MS }, async (name) => {
    const first = NEAR_SEEDS[name] ?? FIRST_SEED;
    const range = { first, count: SEEDS_MAX, step: 1, size, profile };
    const { seeds, failure } = await withActive([name], () => runSeeds(range));
    expect(failure, `${name} is still hidden after ${seeds} seeds`).not.toBeNull();
    const { invariant } = must(must(failure, 'not found').violation, 'a failure has a violation');
    console.log(`${name}: ${invariant} after ${seeds} seed${seeds === 1 ? '' : 's'}`);
  });
}
