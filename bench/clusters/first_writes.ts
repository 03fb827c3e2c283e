import { cpuGrowth, readCpuSeconds } from '../cpu.ts';
import { Latencies } from '../latencies.ts';
import { Client, inParallel } from '../scale/http.ts';
import { readMemory } from '../scale/memory.ts';
import type { Row } from '../table.ts';
import { databaseBytes } from './databases.ts';
import type { ClustersBench } from './environment.ts';
import { nameOf, OPERATOR, writeFirst } from './named_cluster.ts';
import { untilAsleep } from './sleep.ts';

const connections = 16;
const firstStage = 1_000;

/**
 * Creates all clusters by their first write, in stages that end at 1,000, 10,000 and so on.
 * @returns the rate and the latencies of each stage, the CPU time of the process for a cluster, its
 * memory at the end and after all clusters have fallen asleep, and the bytes of a database
 */
export async function measureFirstWrites(bench: ClustersBench): Promise<Row[]> {
  const { member, system, signal, progress } = bench;
  const client = new Client(member.url, connections, OPERATOR);
  const all = new Latencies();
  const memory = async (): Promise<string> =>
    (await readMemory(system, signal))[member.name]?.toFixed(0) ?? '-';
  const rows: Row[] = [['0', '-', '-', '-', '-', '-', await memory(), '-', '-']];
  let created = 0;
  let seconds = 0;
  for (const end of stagesOf(bench.options.clusters)) {
    const latencies = new Latencies();
    const start = created;
    const cpuBefore = readCpuSeconds(system);
    const taken = await inParallel(end - start, connections, signal, async (i) => {
      const startMs = performance.now();
      await writeFirst(client, nameOf(start + i));
      latencies.record((performance.now() - startMs) * 1_000);
      if (++created % firstStage === 0) progress(`${created} clusters`);
    });
    const cpuSeconds = cpuGrowth(cpuBefore, readCpuSeconds(system)).get(member.name);
    const cpuMs = cpuSeconds && (cpuSeconds * 1_000) / (end - start);
    all.add(latencies);
    seconds += taken;
    const awake = await memory();
    await untilAsleep(member.pid, signal);
    const bytes = databaseBytes(system.dataDir, member.name) / end;
    const cells = [awake, await memory(), (bytes / 1_024).toFixed(1)];
    rows.push([String(end), ...figures(latencies, taken), cpuMs?.toFixed(1) ?? '-', ...cells]);
  }
  client.close();
  const head = ['clusters', 'writes/s', 'p50', 'p99', 'max', 'CPU ms'];
  return [
    [...head, 'MiB', 'MiB asleep', 'KiB on disk'],
    ...rows,
    ['all', ...figures(all, seconds), '', '', '', ''],
  ];
}

/** The numbers of clusters after which memory is read. */
export function stagesOf(clusters: number): number[] {
  const stages: number[] = [];
  for (let end = firstStage; end < clusters; end *= 10) stages.push(end);
  return [...stages, clusters];
}

function figures(latencies: Latencies, seconds: number): string[] {
  const percentiles = [50, 99, 100].map((percent) => latencies.percentileMs(percent) ?? 0);
  return [latencies.total / seconds, ...percentiles].map((value) => value.toFixed(1));
}
