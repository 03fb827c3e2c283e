import { expect, test } from 'vitest';
import {
  COVERAGE_KINDS,
  type CoverageKind,
  DEADLINE_KINDS,
  EDGE_KINDS,
  RESET_KINDS,
  SLEEP_KINDS,
} from './coverage.ts';
import { reportOf } from './report.ts';
import { runSeeds, type SeedRange } from './run.ts';

/** `npm run test:sim` runs enough seeds for every kind of fault; other suites run a few. */
const ARE_ALL = process.env['ALL_SEEDS'] !== undefined;
const SEEDS = ARE_ALL ? 600 : 4;
const EDGE_SEEDS = ARE_ALL ? 80 : 2;
const RESET_SEEDS = ARE_ALL ? 20 : 2;
const DEADLINE_SEEDS = ARE_ALL ? 40 : 2;
const SLEEP_SEEDS = ARE_ALL ? 80 : 2;
const SHARDS = 2;
const TIMEOUT_MS = 3_600_000;

/** One part of the seeds as a test file of its own, so that the suite uses all cores. */
export function testShard(shard: number): void {
  const part = { first: 1 + shard, step: SHARDS, size: null };
  const suffix = `(${shard + 1} of ${SHARDS})`;
  const [count, edgeCount] = [SEEDS / SHARDS, EDGE_SEEDS / SHARDS];
  test(`all invariants hold in ${count} random runs ${suffix}`, { timeout: TIMEOUT_MS }, () =>
    check({ ...part, count, profile: null }, COVERAGE_KINDS),
  );
  // Only even seeds sleep, so each shard takes both kinds.
  const edge = { first: 1 + shard * edgeCount, step: 1, count: edgeCount, size: null };
  test(
    `all invariants hold in ${edgeCount} runs at the edge ${suffix}`,
    { timeout: TIMEOUT_MS },
    () => check({ ...edge, profile: 'edge' }, EDGE_KINDS),
  );
  const resets = { ...part, count: RESET_SEEDS / SHARDS, profile: 'resets' } as const;
  test(
    `leases end on time in ${resets.count} runs of resets ${suffix}`,
    { timeout: TIMEOUT_MS },
    () => check(resets, RESET_KINDS),
  );
  // Only even seeds sleep.
  const timed = {
    ...edge,
    first: 1 + (shard * DEADLINE_SEEDS) / SHARDS,
    count: DEADLINE_SEEDS / SHARDS,
  };
  test(`keys expire on time in ${timed.count} runs ${suffix}`, { timeout: TIMEOUT_MS }, () =>
    check({ ...timed, profile: 'deadlines' }, DEADLINE_KINDS),
  );
  const lone = { ...part, count: SLEEP_SEEDS / SHARDS, profile: 'sleep' } as const;
  test(`lone requests are correct in ${lone.count} runs ${suffix}`, { timeout: TIMEOUT_MS }, () =>
    check(lone, SLEEP_KINDS),
  );
}

/** @param rounds some events happen in one run of thirty, so they may need further seeds */
async function check(range: SeedRange, kinds: readonly CoverageKind[], rounds = 5): Promise<void> {
  const { seeds, events, simulatedMs, coverage, failure, unstable } = await runSeeds(range);
  expect(failure === null ? null : reportOf(failure, null)).toBeNull();
  expect(unstable, 'seeds whose second run differs').toEqual([]);
  if (!ARE_ALL) return;
  const missing = coverage.missing(kinds);
  const later = { ...range, first: range.first + range.count * range.step };
  if (missing.length > 0 && rounds > 1) return check(later, missing, rounds - 1);
  expect(missing, 'faults and events that never happened').toEqual([]);
  console.log(
    `${seeds} seeds, ${events} events, ${(simulatedMs / 60_000).toFixed(0)} simulated minutes\n${coverage.table()}`,
  );
}
