import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { limits } from '../../src/shared/config.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import { inMiB } from '../isolate/memory_meter.ts';
import type { SizeOptions } from '../options.ts';
import { fixed, type Row, renderRows, whole } from '../table.ts';
import { DataSet } from './data_set.ts';
import { fullPhases } from './full_database.ts';
import { LimitedDeployment } from './limited_deployment.ts';
import {
  backUp,
  coldPage,
  compactionCpuMs,
  deleteKeys,
  load,
  type Phase,
  passQuota,
  restore,
  rivalCpuMs,
  type SizeRun,
  watch,
} from './phases.ts';

/** So many keys have the default quota, and other numbers one in proportion. */
const full = { keys: 2_000_000, quotaBytes: 2 * 1024 ** 3 };
const progressMs = 15_000;
const heading = ['phase', 'seconds', 'longest event, ms', 'peak MiB', 'MiB after it', 'result'];

/**
 * Takes a large store through its life, under the platform's limits, and resets the members before
 * each phase. Yields a table for each size.
 * @throws if a write is lost, a member ends, or a limit is exceeded
 */
export async function* measureSizes(
  { keys: sizes, members }: SizeOptions,
  withRival: boolean,
  signal: AbortSignal,
  progress: (text: string) => void,
): AsyncGenerator<string> {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-bench-size-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  for (const keys of sizes) {
    if (withRival) progress(`etcd loads ${keys} keys and compacts`);
    const rivalMs = withRival ? await rivalCpuMs(keys, members, signal) : null;
    const quotaBytes = keys === full.keys ? null : Math.round((full.quotaBytes * keys) / full.keys);
    const deployment = await LimitedDeployment.start(members, quotaBytes, signal);
    const data = new DataSet(deployment.etcd, keys, signal);
    const run = { deployment, data, backupPath: join(directory, 'backup.db'), signal };
    const table = await measureAll(run, phasesOf(run, rivalMs), progress);
    const shape = members === 1 ? 'one member' : 'three members in one isolate';
    yield `${keys} keys at ${shape}\n\n${table}\n`;
  }
}

/** Fills and empties one member whose SQLite has the limit of the Free plan. */
export async function measureFull(
  valueBytes: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  const deployment = await LimitedDeployment.start(1, null, signal, limits.freePlanBytes);
  const run = { deployment, data: new DataSet(deployment.etcd, 0, signal), backupPath: '', signal };
  return measureAll(run, fullPhases(valueBytes), progress);
}

async function measureAll(
  run: SizeRun,
  phases: readonly Phase[],
  progress: (text: string) => void,
): Promise<string> {
  const rows: Row[] = [heading];
  try {
    progress(heading.join(' | '));
    for (const phase of phases) rows.push(await measure(run, phase, progress));
  } finally {
    await run.deployment.stop();
  }
  return renderRows(rows);
}

function phasesOf({ deployment, data }: SizeRun, rivalMs: number | null): Phase[] {
  const half = Math.floor(data.keys / 2);
  let revision = 0;
  const write = async () => {
    revision = await load(data, true);
    return `${inMiB(Number((await deployment.etcd.maintenance.status()).dbSize))} MiB`;
  };
  const compact = async () => {
    const ms = await compactionCpuMs(deployment.etcd, [deployment.isolate.pid], revision);
    return `${whole(ms)} ms of CPU time; etcd: ${fixed(rivalMs, 0)}`;
  };
  return [
    { name: 'load', work: write },
    { name: 'compaction', work: compact },
    { name: 'overwrites', work: passQuota },
    { name: 'cold page', work: coldPage },
    { name: 'pages', work: () => data.verify() },
    { name: 'watch', work: watch },
    { name: 'backup', work: backUp },
    { name: 'restore', work: restore, restarts: true },
    { name: 'restored pages', work: () => data.verify() },
    { name: 'deletion', work: (run) => deleteKeys(run, half) },
    { name: 'remaining pages', work: () => data.verify(half) },
  ];
}

async function measure(
  run: SizeRun,
  { name, work, restarts }: Phase,
  progress: (text: string) => void,
): Promise<Row> {
  const { deployment, data, signal } = run;
  const before = await deployment.reset();
  const startMs = performance.now();
  data.progress = 'running';
  const working = work(run);
  let result: string | null = null;
  for (let reportMs = startMs + progressMs; result === null; ) {
    // An exceeded limit is the cause of whatever error the client gets.
    result = await Promise.race([working, sleep(250, null, { signal })]).finally(() =>
      deployment.check(),
    );
    if (performance.now() < reportMs) continue;
    reportMs += progressMs;
    progress(`${name}: ${data.progress}`);
  }
  const seconds = fixed((performance.now() - startMs) / 1_000, 1);
  const aborts = (await deployment.counters()).aborts.slice(before.aborts.length);
  assert(restarts || aborts.length === 0, `a member has ended: ${aborts.join('; ')}`);
  const { eventCpuMs, peakBytes, liveBytes } = await deployment.takeUsage();
  const row = [name, seconds, whole(eventCpuMs), inMiB(peakBytes), inMiB(liveBytes), result];
  progress(row.join(' | '));
  return row;
}
