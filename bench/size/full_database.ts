import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { run as runCommand } from '../../src/cli/run.ts';
import { streamsOf } from '../../src/cli/terminal.ts';
import type { Etcd, EtcdError } from '../../src/client/index.ts';
import { assert, must } from '../../src/shared/lib/assert.ts';
import { inMiB } from '../isolate/memory_meter.ts';
import { secret } from './limited_deployment.ts';
import type { Phase, SizeRun } from './phases.ts';

const txnPuts = 125;
/** How long the member may refuse a write while it makes room. */
const patienceMs = 3_600_000;

/** Fills the database of the Free plan with random keys, and does what the error says. */
export function fullPhases(valueBytes: number): Phase[] {
  let advice = '';
  const fill = async ({ deployment: { etcd }, data, signal }: SizeRun) => {
    await etcd.put('other', 'stays');
    const value = 'v'.repeat(valueBytes);
    for (let count = 0; advice === ''; count += txnPuts) {
      const puts = Array.from({ length: txnPuts }, (_, i) =>
        etcd.put(keyOf(count + i)).value(value),
      );
      advice = await write(
        () =>
          etcd
            .txn()
            .then(...puts)
            .commit(),
        signal,
      );
      data.progress = `${count} keys`;
    }
    return `${await etcd.getAll().prefix('k/').count()} keys, ${await sizeOf(etcd)}`;
  };
  const follow = async (run: SizeRun) => {
    const { isolate } = run.deployment;
    const access = ['--endpoints', isolate.url, '--user', `root:${secret}`, '--yes'];
    const args = [...advice.replace('PREFIX', 'k/').split(' '), ...access];
    assert((await runCommand(args, streamsOf(process))) === 0, `edgetcd ${advice} has failed`);
    const deletedMs = performance.now();
    await writeAgain(run);
    return `a write succeeds ${Math.round((performance.now() - deletedMs) / 1_000)} s after it`;
  };
  return [
    { name: 'fill', work: fill, restarts: true },
    { name: 'deletion', work: follow },
    { name: 'compaction', work: compact },
  ];
}

async function writeAgain({ deployment: { etcd }, signal }: SizeRun): Promise<void> {
  assert((await write(() => etcd.put('again', ''), signal)) === '', 'the cluster is still full');
  assert((await etcd.get('other')) === 'stays', 'a key outside the deletion is lost');
  assert((await etcd.getAll().prefix('k/').count()) === 0, 'keys have survived the deletion');
}

async function compact({ deployment: { etcd } }: SizeRun): Promise<string> {
  const { revision } = await etcd.put('again', '');
  await etcd.maintenance.compact(revision, { physical: true });
  return sizeOf(etcd);
}

/** Repeats a write until it succeeds, or its error names a command. @returns that, or nothing */
async function write(send: () => PromiseLike<unknown>, signal: AbortSignal): Promise<string> {
  for (const endMs = performance.now() + patienceMs; ; await sleep(250, null, { signal })) {
    try {
      await send();
      return '';
    } catch (error) {
      const named = /: edgetcd (del .*)/.exec((error as EtcdError).message);
      if (named) return must(named[1], 'the command');
      if (performance.now() > endMs) throw error;
    }
  }
}

async function sizeOf(etcd: Etcd): Promise<string> {
  return `${inMiB(Number((await etcd.maintenance.status()).dbSize))} MiB`;
}

/** 45 bytes, in no order. */
function keyOf(i: number): string {
  return `k/${createHash('sha256').update(String(i)).digest('base64url')}`;
}
