import type { Etcd, Lease, Namespace, WatchEvent, Watcher } from '../../client/index.ts';
import { EtcdError, EtcdLockHeldError } from '../../client/index.ts';
import { within } from '../../shared/lib/timers.ts';
import { Failure, reasonOf } from '../failure.ts';
import { msText, type Report } from './report.ts';

/** The setup of the thorough checks and of the soak. */
export interface Trial {
  readonly report: Report;
  /** A client that sends requests, and one that has a WebSocket. */
  readonly etcd: Etcd;
  readonly session: Etcd;
  /** The scratch prefix, and their keys under it. */
  readonly prefix: string;
  readonly keys: Namespace;
  readonly socket: Namespace;
  /** Fires at Ctrl-C. It aborts no write, which could then take effect after the cleanup. */
  readonly signal: AbortSignal;
  /** To revoke at the end. */
  readonly leases: Lease[];
}

const SAMPLES = 20;
/** Near etcd's limit for a request. */
const LARGE_BYTES = 1_000_000;
const LARGE_MS = 30_000;
/** An event that takes longer is stuck, for example in a proxy that buffers responses. */
export const EVENT_MS = 10_000;

export async function checkWrites({ report, keys, signal }: Trial): Promise<void> {
  const [puts, gets]: [number[], number[]] = [[], []];
  for (let i = 0; i < SAMPLES; i++) {
    signal.throwIfAborted();
    puts.push(await timed(() => keys.put('value', `${i}`)));
    gets.push(await timed(async () => expect(await keys.get('value'), `${i}`, 'a get')));
  }
  report.line('ok', `put: ${spread(puts)}`);
  report.line('ok', `linearizable get: ${spread(gets)}`);
  const create = () => keys.if('txn', 'Version', '==', 0).then(keys.put('txn').value('')).commit();
  const created = (await Promise.all([create(), create()])).filter(({ succeeded }) => succeeded);
  expect(created.length, 1, 'the number of transactions that created one key');
  const large = 'x'.repeat(LARGE_BYTES);
  const limits = { timeoutMs: LARGE_MS };
  const largeMs = await timed(async () => {
    await keys.put('large', large, limits);
    const value = await keys.get('large').options({ ...limits, signal });
    expect(value?.length, LARGE_BYTES, 'the size of a value');
  });
  report.line('ok', `a transaction is atomic; 1 MB is written and read in ${msText(largeMs)}`);
}

export async function checkWatches(trial: Trial): Promise<void> {
  const { report, keys, session, socket } = trial;
  report.line('ok', `from a put to its event over HTTP: ${await watchTimes(trial, keys)}`);
  if (await opensSocket(session, report)) {
    report.line('ok', `the same over a WebSocket: ${await watchTimes(trial, socket)}`);
  }
}

/** @param report gets the reason if it does not */
export async function opensSocket(session: Etcd, report?: Report): Promise<boolean> {
  try {
    await session.maintenance.status();
    return true;
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    const effect = 'watches use HTTP, which keeps a cluster awake';
    report?.line('note', `no WebSocket opens, so ${effect}: ${reasonOf(error)}`);
    return false;
  }
}

async function watchTimes({ keys, signal }: Trial, watched: Namespace): Promise<string> {
  await using watcher = await watched
    .watch()
    .key('watched')
    .signal(signal)
    .create({ timeoutMs: EVENT_MS });
  const next = eventsOf(watcher);
  const times: number[] = [];
  for (let i = 0; i < SAMPLES; i++) {
    const write = async () => {
      await keys.put('watched', `${i}`);
      expect((await next(EVENT_MS)).kv.string(), `${i}`, 'an event');
    };
    times.push(await timed(write));
  }
  return spread(times);
}

export async function checkLocks({ report, keys, leases }: Trial): Promise<void> {
  const first = await keys.lock('lock').acquire({ timeoutMs: EVENT_MS });
  leases.push(first.lease);
  const taken = await keys
    .lock('lock')
    .tryAcquire()
    .catch((error: unknown) => {
      if (error instanceof EtcdLockHeldError) return null;
      throw error;
    });
  if (taken) leases.push(taken.lease);
  expect(taken ? 2 : 1, 1, 'the number of holders of a lock');
  const handOver = async () => {
    const waiting = keys.lock('lock').acquire({ timeoutMs: EVENT_MS });
    const [second] = await Promise.all([waiting, first.release()]);
    leases.push(second.lease);
    expect(second.fencingToken > first.fencingToken, true, 'whether a fencing token rises');
    await second.release();
  };
  const tookMs = await timed(handOver);
  report.line('ok', `a lock has one holder; the next takes and releases it in ${msText(tookMs)}`);
}

/** @returns a function for the next event, which throws Failure if it takes longer than that */
export function eventsOf(watcher: Watcher): (ms: number, cause?: string) => Promise<WatchEvent> {
  const events = watcher[Symbol.asyncIterator]();
  return async (ms, cause = '') => {
    const next = await within(ms, events.next());
    if (next === 'late' || next.done)
      throw new Failure(`no event has arrived in ${msText(ms)}${cause}`);
    return next.value;
  };
}

export async function timed(work: () => PromiseLike<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** @throws Failure */
export function expect<T>(found: T, expected: T, what: string): void {
  if (found !== expected) throw new Failure(`${what} gave ${found} instead of ${expected}`);
}

function spread(times: readonly number[]): string {
  const sorted = [...times].sort((a, b) => a - b);
  const [median = 0, slowest = 0] = [sorted[sorted.length >> 1], sorted.at(-1)];
  return `median ${msText(median)}, the slowest of ${sorted.length} ${msText(slowest)}`;
}
