import { expect, test } from 'vitest';
import { reportOf } from './report.ts';
import { runSeeds } from './run.ts';

/** `npm run test:sim` runs enough seeds for every kind of fault; `npm test` runs the first few. */
const ARE_ALL = process.env['ALL_SEEDS'] !== undefined;
const SEEDS = ARE_ALL ? 600 : 4;
const SHARDS = 2;
const TIMEOUT_MS = 900_000;

/** One part of the seeds as a test file of its own, so that the suite uses all cores. */
export function testShard(shard: number): void {
  const count = SEEDS / SHARDS;
  test(`all invariants hold in ${count} random runs (${shard + 1} of ${SHARDS})`, {
    timeout: TIMEOUT_MS,
  }, async () => {
    const first = 1 + shard;
    const anything = { size: null, profile: null };
    const report = await runSeeds({ first, count, step: SHARDS, ...anything });
    const { seeds, events, simulatedMs, coverage, failure, unstable } = report;
    expect(failure === null ? null : reportOf(failure, null)).toBeNull();
    expect(unstable, 'seeds whose second run differs').toEqual([]);
    if (!ARE_ALL) return;
    expect(coverage.missing(), 'faults and events that never happened').toEqual([]);
    console.log(
      `${seeds} seeds, ${events} events, ${(simulatedMs / 60_000).toFixed(0)} simulated minutes\n${coverage.table()}`,
    );
  });
}
