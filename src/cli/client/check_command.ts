import { randomBytes } from 'node:crypto';
import { type Etcd, EtcdError } from '../../client/index.ts';
import { endOfPrefix } from '../../client/key_space.ts';
import { concatBytes } from '../../shared/lib/bytes.ts';
import { parseDuration } from '../../shared/lib/duration.ts';
import type { Commands } from '../command.ts';
import { badArguments, Exit, Failure, reasonOf } from '../failure.ts';
import { FORMATS } from '../global_flags.ts';
import { commandFor } from '../shell_word.ts';
import type { Task } from '../task.ts';
import { firstSignal } from './child.ts';
import { argumentBytes } from './go_text.ts';
import { type Load, type Measured, runLoad } from './paced_load.ts';

const SMALL: Load = { perSecond: 150, clients: 50 };
const MEDIUM: Load = { perSecond: 1_000, clients: 200 };
const LARGE: Load = { perSecond: 8_000, clients: 500 };
const LARGEST: Load = { perSecond: 15_000, clients: 1_000 };

/** Those of etcdctl, with its names. */
const LOADS: ReadonlyMap<string, Load> = new Map([
  ...['s', 'small'].map((name) => [name, SMALL] as const),
  ...['m', 'medium'].map((name) => [name, MEDIUM] as const),
  ...['l', 'large'].map((name) => [name, LARGE] as const),
  ...['xl', 'xLarge'].map((name) => [name, LARGEST] as const),
]);

const PREFIX = '/etcdctl-check-perf/';
const [KEY_BYTES, VALUE_BYTES] = [256, 1_024];
const RANDOM_BYTES = 8;
/** Deleting the keys may take longer than other requests. */
const CLEANUP_MS = 30_000;

export const commands: Commands = {
  'check perf': {
    about: 'Writes keys at a steady rate, and checks how fast the cluster is.',
    usage: '[flags]',
    formats: FORMATS,
    flags: [
      {
        flag: 'load',
        value: '<size>',
        meaning: 's, m, l or xl: 150, 1,000, 8,000 or 15,000 writes a second',
        fallback: 's',
      },
      { flag: 'prefix', value: '<prefix>', meaning: 'Of the keys', fallback: PREFIX },
      { flag: 'duration', value: '<duration>', meaning: 'How long to write', fallback: '60s' },
      { flag: 'auto-compact', meaning: 'Compact the history afterwards' },
      { flag: 'auto-defrag', meaning: 'Defragment the members afterwards' },
    ],
    notes: [
      'It passes with 90% of the writes, none above 500 ms, and a standard deviation of 100 ms at most.',
      'It deletes its keys. On Cloudflare each write costs money, and shares the limits of the cluster.',
    ],
    examples: ['check perf', 'check perf --load m --duration 10s'],
    run: checkPerf,
  },
};

async function checkPerf(task: Task): Promise<number> {
  const name = task.line.value('load', (text) => text);
  const load = LOADS.get(name);
  if (load === undefined) throw new Failure(`unknown load option ${name}`, Exit.format);
  const durationMs = parseDuration(task.line.value('duration', (text) => text));
  if (!durationMs) throw badArguments('--duration must be like 60s');
  const prefix = task.line.value('prefix', (text) => text);
  const etcd = await task.etcd();
  await checkEmpty(task, etcd, prefix);
  const ended = new AbortController();
  void firstSignal().then(() => ended.abort());
  if (task.err.isTerminal) task.err.line(`writing keys for ${durationMs / 1_000} seconds`);
  const [start, value] = [argumentBytes(prefix), new Uint8Array(VALUE_BYTES)];
  const rest = new Uint8Array(KEY_BYTES - RANDOM_BYTES);
  const measured = await runLoad(load, durationMs, ended.signal, async () => {
    const key = concatBytes([start, randomBytes(RANDOM_BYTES), rest]);
    await etcd.call('/v3/kv/put', { key, value });
  });
  await cleanUp(task, etcd, start);
  return report(task, measured, load) ? 0 : Exit.error;
}

/** @throws Failure if there are keys, which the check would delete */
async function checkEmpty(task: Task, etcd: Etcd, prefix: string): Promise<void> {
  const key = argumentBytes(prefix);
  const request = { key, rangeEnd: endOfPrefix(key), limit: 1, keysOnly: true, withoutCount: true };
  const { kvs } = await etcd.call('/v3/kv/range', request);
  if (kvs.length === 0) return;
  const command = commandFor(task, ['del', '--prefix'], [prefix]);
  throw new Failure(`prefix "${prefix}" has keys. Delete with '${command}' first`, Exit.input);
}

async function cleanUp(task: Task, etcd: Etcd, key: Uint8Array): Promise<void> {
  const { out, line } = task;
  const limits = { timeoutMs: CLEANUP_MS };
  try {
    const request = { key, rangeEnd: endOfPrefix(key) };
    const { header } = await etcd.call('/v3/kv/deleterange', request, limits);
    const revision = header?.revision ?? 0;
    if (line.isOn('auto-compact')) {
      out.line(`Compacting with revision ${revision}`);
      await etcd.maintenance.compact(revision, { physical: true, ...limits });
      out.line(`Compacted with revision ${revision}`);
    }
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    out.line(`FAIL: Cleanup failed during key deletion: ERROR(${reasonOf(error)})`);
  }
  for (const endpoint of line.isOn('auto-defrag') ? task.target.endpoints : []) {
    out.line(`Defragmenting "${endpoint}"`);
    await (await task.target.clientOf([endpoint])).maintenance.defragment(limits);
    out.line(`Defragmented "${endpoint}"`);
  }
}

/** Prints the verdict as etcdctl does. @returns whether the cluster passes */
function report({ out }: Task, measured: Measured, load: Load): boolean {
  const { perSecond, slowest, deviation, errors } = measured;
  const rate = `${Math.floor(perSecond) + 1} writes/s`;
  const [worst, spread] = [slowest, deviation].map((seconds) => `${seconds.toFixed(6)}s`);
  if (errors.size > 0) out.line('FAIL: too many errors');
  for (const [message, count] of errors) out.line(`FAIL: ERROR(${message}) -> ${count}`);
  const passes = [
    [
      perSecond / load.perSecond > 0.9,
      `Throughput is ${rate}`,
      `FAIL: Throughput too low: ${rate}`,
    ],
    [slowest <= 0.5, `Slowest request took ${worst}`, `Slowest request took too long: ${worst}`],
    [deviation <= 0.1, `Stddev is ${spread}`, `Stddev too high: ${spread}`],
  ] as const;
  for (const [isGood, good, bad] of passes) out.line(isGood ? `PASS: ${good}` : bad);
  const isPassed = errors.size === 0 && passes.every(([isGood]) => isGood);
  out.line(isPassed ? 'PASS' : 'FAIL');
  return isPassed;
}
