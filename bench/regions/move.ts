import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { readConditions } from '../../src/cli/conditions/conditions.ts';
import { nearestLocation, roundTripMs } from '../../src/shared/api/placement/round_trips.ts';
import { type Layout, startDeployment } from './deployment.ts';
import { continents, measure, slowdown } from './layouts.ts';

const edgetcd = fileURLToPath(new URL('../../src/node/bootstrap.mjs', import.meta.url));

const home: Layout = {
  name: 'home',
  worker: 'cluster_worker.ts',
  locations: ['weur', 'weur', 'weur'],
};
/** Those of wrangler.toml. */
const timeouts = { heartbeatMs: 100, electionMs: 1_000 };
const warmUpSeconds = 2;

/**
 * Moves one cluster from continent to continent by `edgetcd move`, and measures the puts of each
 * continent before the first move and after its own.
 * @returns a table, as markdown
 */
export async function measureMove(
  seconds: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  const { url, stop } = await startDeployment({ ...home, timeouts }, slowdown, signal);
  const medians = async (from: readonly (keyof typeof continents)[]) => {
    await measure(url, 'put', warmUpSeconds, signal, from);
    const all = await measure(url, 'put', seconds, signal, from);
    return from.map((each) => ((all.get(each)?.percentileMs(50) ?? 0) / slowdown).toFixed(0));
  };
  const rows = [
    ['put, median', 'voters in weur', 'moved to', 'there', 'computed', 'the move took'],
  ];
  try {
    const order = ['EU', 'AF', 'NA', 'SA', 'AS', 'OC'] as const;
    const before = await medians(order);
    for (const [i, continent] of order.entries()) {
      const location = nearestLocation(continent, {});
      progress(`move ${location}`);
      const startMs = performance.now();
      const flags = ['--endpoints', url, '--command-timeout', '30s'];
      await promisify(execFile)(process.execPath, [edgetcd, 'move', location, ...flags], {
        signal,
      });
      const took = `${((performance.now() - startMs) / slowdown / 1_000).toFixed(0)} s`;
      const wayMs = roundTripMs(continent, location, {}) + roundTripMs(location, location, {});
      const computed = `${wayMs + readConditions('{}').syncMs}`;
      const [there = ''] = await medians([continent]);
      rows.push([continents[continent], before[i] ?? '', location, there, computed, took]);
    }
  } finally {
    await stop();
  }
  rows.splice(1, 0, Array(rows[0]?.length).fill('---'));
  return rows.map((row) => `| ${row.join(' | ')} |`).join('\n');
}
