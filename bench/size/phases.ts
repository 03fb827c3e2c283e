import { rmSync, statSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { openSnapshot } from '../../src/cli/snapshot/open_snapshot.ts';
import { restoreDeployment } from '../../src/cli/snapshot/restore_deployment.ts';
import { saveSurvivor } from '../../src/cli/snapshot/save_snapshot.ts';
import { Etcd } from '../../src/client/index.ts';
import { Console } from '../../src/node/common/console.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { cpuSeconds } from '../cpu.ts';
import { startEtcd } from '../etcd.ts';
import { inMiB } from '../isolate/memory_meter.ts';
import { sample } from '../rows.ts';
import { whole } from '../table.ts';
import { DataSet, hotKeys, keyOf, smallBytes } from './data_set.ts';
import { type LimitedDeployment, patient } from './limited_deployment.ts';

/** Small values would take too long to fill the default quota. */
const largeBytes = 16 * 1024;
/** An idle cluster sleeps after this time, and the runtime has evicted its members. */
const evictedAfterMs = 18_000;

export interface SizeRun {
  readonly deployment: LimitedDeployment;
  readonly data: DataSet;
  readonly backupPath: string;
  readonly signal: AbortSignal;
}

export interface Phase {
  readonly name: string;
  readonly work: (run: SizeRun) => Promise<string>;
  /** The members restart on purpose. */
  readonly restarts?: true;
}

/** Writes the keys and many small versions. @returns a revision with half of those before it */
export async function load(data: DataSet, hasDeadlines: boolean): Promise<number> {
  await data.create(hasDeadlines);
  const created = data.revision;
  await data.overwrite(Math.ceil(data.keys / 4), smallBytes);
  return Math.floor((created + data.revision) / 2);
}

/** The CPU time of the processes for a compaction with the removal of its rows. */
export async function compactionCpuMs(
  etcd: Etcd,
  pids: readonly (number | null)[],
  revision: number,
): Promise<number> {
  const seconds = () => pids.reduce<number>((sum, pid) => sum + (cpuSeconds(pid) ?? Number.NaN), 0);
  // The start of the members does not count.
  await etcd.put('other', '');
  const before = seconds();
  await etcd.maintenance.compact(revision, { physical: true });
  return 1_000 * (seconds() - before);
}

/** The same load and compaction at etcd. */
export async function rivalCpuMs(keys: number, size: number, signal: AbortSignal): Promise<number> {
  const { members, stop } = await startEtcd(signal, null, size);
  const etcd = new Etcd({ endpoints: must(members[0], 'the leader').url, ...patient });
  try {
    const revision = await load(new DataSet(etcd, keys, signal), false);
    return await compactionCpuMs(
      etcd,
      members.map(({ pid }) => pid),
      revision,
    );
  } finally {
    await etcd.close();
    await stop();
  }
}

export async function passQuota({ deployment: { etcd }, data }: SizeRun): Promise<string> {
  const compacted = async () =>
    sample(await etcd.maintenance.metrics(), 'etcd_debugging_mvcc_compact_revision');
  await data.createBrief();
  const before = await compacted();
  const { dbSize, dbSizeQuota } = await etcd.maintenance.status();
  const bytes = 1.1 * Number(dbSizeQuota) - Number(dbSize);
  await data.overwrite(Math.ceil(bytes / largeBytes), largeBytes);
  assert((await compacted()) !== before, 'the cluster has not reached its quota');
  assert((await etcd.maintenance.alarms()).length === 0, 'the cluster has raised an alarm');
  const quota = inMiB(Number(dbSizeQuota));
  return `${inMiB(bytes)} MiB into a quota of ${quota}; ${data.refusals} refusals`;
}

export async function coldPage({ deployment, data, signal }: SizeRun): Promise<string> {
  const { etcd } = deployment;
  // It waits for the compaction that the reset has interrupted.
  await etcd.call('/v3/maintenance/defragment', {});
  await sleep(evictedAfterMs, undefined, { signal });
  const before = await deployment.counters();
  const start = keyOf(Math.floor(data.keys / 2));
  const { kvs } = await etcd.getAll().inRange({ start, end: 'k0' }).limit(20).page();
  const after = await deployment.counters();
  assert(kvs.length === 20 && kvs[0]?.key === start, 'the page is wrong');
  const state = after.instances > before.instances ? 'with the start' : 'but no member was evicted';
  return `${after.rowsRead - before.rowsRead} rows for 20 keys, ${state}`;
}

/** A watch catches up through all history that is left, and then follows new writes. */
export async function watch({ deployment: { etcd }, data }: SizeRun): Promise<string> {
  const last = must(await etcd.get('hot/0').kv(), 'it was written').version + 1;
  const metrics = await etcd.maintenance.metrics();
  const from = must(sample(metrics, 'etcd_debugging_mvcc_compact_revision'), 'a metric');
  const first = must(await etcd.get('hot/0').revision(from).kv(), 'it is older').version;
  const follow = async () => {
    let version = first;
    for await (const { kv } of etcd
      .watch()
      .key('hot/0')
      .startRevision(from + 1)) {
      assert(kv.version === ++version, `the watch has missed version ${version}`);
      if (version === last) return;
    }
    throw new Error('the watch has ended');
  };
  await Promise.all([follow(), data.overwrite(hotKeys, smallBytes)]);
  return `${last - first} events of ${data.revision - from} revisions`;
}

export async function backUp({ deployment, backupPath }: SizeRun): Promise<string> {
  await deployment.etcd.get('other');
  const { isSaved, problems } = await saveSurvivor(deployment.operator, backupPath);
  assert(isSaved, problems.join('; '));
  return `${inMiB(statSync(backupPath).size)} MiB`;
}

export async function restore({ deployment, backupPath, signal }: SizeRun): Promise<string> {
  const snapshot = openSnapshot(backupPath, false);
  try {
    // The next phase finds this key only if the restore has had an effect.
    await deployment.etcd.delete().key(keyOf(0));
    const console = new Console('info', process.stderr);
    await restoreDeployment(deployment.operator, snapshot, 0, console, signal);
  } finally {
    snapshot.close();
    rmSync(backupPath);
  }
  return 'in place';
}

/** Deletes so many keys in one request, while other calls go on. */
export async function deleteKeys(
  { deployment: { etcd } }: SizeRun,
  count: number,
): Promise<string> {
  await etcd.put('other', '');
  const { raftTerm } = await etcd.maintenance.status();
  let [isOver, failures] = [false, 0];
  const longestWaitMs = async (call: () => PromiseLike<unknown>) => {
    let [longestMs, startMs] = [0, performance.now()];
    for (let isServed = false; !isOver || !isServed; await sleep(20)) {
      if (isServed) startMs = performance.now();
      isServed = await call().then(
        () => true,
        () => false,
      );
      if (!isServed) failures++;
      longestMs = Math.max(longestMs, performance.now() - startMs);
    }
    return whole(longestMs);
  };
  const waits = [() => etcd.get('other'), () => etcd.put('other', '')].map(longestWaitMs);
  const { deleted } = await etcd.delete().inRange({ start: keyOf(0), end: keyOf(count) });
  isOver = true;
  const [getMs, putMs] = await Promise.all(waits);
  assert(deleted === count, `${deleted} of ${count} keys were deleted`);
  assert((await etcd.maintenance.status()).raftTerm === raftTerm, 'there was an election');
  return `${count} keys; a get waits ${getMs} ms, a put ${putMs} ms; ${failures} fail`;
}
