import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { Latencies } from '../latencies.ts';
import { Client, inParallel } from '../scale/http.ts';
import type { Row } from '../table.ts';
import type { ClustersBench } from './environment.ts';
import { nameOf, OPERATOR, readBack } from './named_cluster.ts';
import { untilAsleep } from './sleep.ts';

const readsMax = 1_000;
/** Reads one after another, and then so many at once. */
const concurrencies = [1, 16];
/** So few that none falls asleep again before the second read. */
const groupSize = 50;

/** Reads random clusters, each once after sleep and once while it is awake. */
export async function measureWakes(bench: ClustersBench): Promise<Row[]> {
  const { member, options, signal, progress } = bench;
  const rows: Row[] = [['reads', 'at once', 'p50', 'p99', 'max', 'awake p50', 'awake p99']];
  for (const atOnce of concurrencies) {
    await untilAsleep(member.pid, signal);
    const names = randomNames(Math.min(readsMax, options.clusters), options.clusters, atOnce);
    progress(`${names.length} reads after sleep, ${atOnce} at once`);
    const client = new Client(member.url, atOnce, OPERATOR);
    const [asleep, awake] = [new Latencies(), new Latencies()];
    for (let start = 0; start < names.length; start += groupSize) {
      const group = names.slice(start, start + groupSize);
      for (const latencies of [asleep, awake]) {
        await inParallel(group.length, atOnce, signal, async (i) => {
          const startMs = performance.now();
          await readBack(client, group[i] ?? '');
          latencies.record((performance.now() - startMs) * 1_000);
        });
      }
    }
    client.close();
    const figures = [
      ...[50, 99, 100].map((percent) => asleep.percentileMs(percent)),
      ...[50, 99].map((percent) => awake.percentileMs(percent)),
    ];
    const cells = figures.map((ms) => (ms ?? 0).toFixed(1));
    rows.push([String(names.length), String(atOnce), ...cells]);
  }
  return rows;
}

/** Different clusters in random order, the same in every run. */
export function randomNames(count: number, clusters: number, seed: number): string[] {
  const prng = seededPrng(seed);
  const chosen = new Set<number>();
  while (chosen.size < count) chosen.add(intBetween(prng, 0, clusters - 1));
  return [...chosen].map(nameOf);
}
