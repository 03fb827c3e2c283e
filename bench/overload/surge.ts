import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../src/shared/lib/error.ts';
import type { OverloadLoad } from '../options.ts';
import { fixed, type Row, whole } from '../table.ts';
import { watchAll } from './herd.ts';
import { loads, timeoutMs } from './loads.ts';
import type { Target } from './target.ts';

const overloadFactor = 3;
/** The capacity is the best rate with so many visitors at a time. The first run also warms up. */
const concurrencies = [8, 1, 4, 16, 64];
const capacityRunMs = 1_000;
/** Each open call has a socket. The generator drops the arrivals beyond. */
const openMax = 4_000;
const heldLockSeconds = 10;
const recoveryGoalMs = 5_000;
const recoveryMsMax = 15_000;

export const surgeHeading = [
  'best, /s',
  'sent, /s',
  'served, % of best',
  'normal after, s',
  'ms before, 5 s after',
  'elections',
  'held lock',
  'peak MiB',
  'CPU of server, generator, %',
];

/** Resolves with whether the visit has succeeded. */
type Attempt = () => Promise<boolean>;

/** Finds the capacity for a load, and then sends three times as much. */
export async function surge(
  target: Target,
  load: OverloadLoad,
  surgeSeconds: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<Row> {
  const { bystander } = target;
  const visit = await loads[load](target, signal);
  const errors = new Map<string, number>();
  const attempt: Attempt = async () => {
    const etcd = target.visitor();
    try {
      await visit(etcd);
      return true;
    } catch (error) {
      errors.set(messageOf(error), (errors.get(messageOf(error)) ?? 0) + 1);
      return false;
    }
  };
  const { best, aloneMs } = await capacity(attempt);
  const reconnect = load === 'watchers' && (await watchAll(target, signal));
  const lock = await bystander.lock('held').ttl(heldLockSeconds).acquire({ timeoutMs });
  const term = async () =>
    Number((await bystander.maintenance.status({ timeoutMs: 6 * timeoutMs })).raftTerm);
  const [serverMs, generator] = [target.cpuMs(), process.cpuUsage()];
  const herd = reconnect && (await reconnect());
  // A deploy ends the leader, so the election that follows it does not count.
  const termBefore = await term();
  const { sent, served, open, seconds } = await (herd
    ? herd.returned
    : arrive(attempt, overloadFactor * best, surgeSeconds, signal));
  const { user, system } = process.cpuUsage(generator);
  const cpuMs = [target.cpuMs() - serverMs, (user + system) / 1_000];
  const recovering = secondsUntilNormal(attempt, aloneMs);
  await sleep(recoveryGoalMs);
  const laterMs = performance.now();
  const afterMs = (await attempt()) ? whole(performance.now() - laterMs) : 'failed';
  const recovery = await recovering;
  await Promise.race([Promise.all(open), sleep(timeoutMs)]);
  for (const [message, count] of errors) progress(`${count} times: ${message}`);
  const peakMiB = target.peakMiB?.() ?? '-';
  return [
    whole(best),
    herd ? `${sent} at once` : whole(sent / seconds),
    whole((100 * served) / seconds / best),
    recovery,
    `${whole(aloneMs)}, ${afterMs}`,
    whole((await term()) - termBefore),
    lock.signal.aborted ? 'lost' : 'kept',
    peakMiB,
    cpuMs.map((ms) => whole(ms / seconds / 10)).join(', '),
  ];
}

async function capacity(attempt: Attempt): Promise<{ best: number; aloneMs: number }> {
  let [best, aloneMs] = [0, 0];
  await attempt();
  for (const length of concurrencies) {
    // So many slow calls would be an overload already.
    if (aloneMs * length > capacityRunMs) continue;
    const startMs = performance.now();
    let served = 0;
    const loop = async () => {
      while (performance.now() < startMs + capacityRunMs) if (await attempt()) served++;
    };
    await Promise.all(Array.from({ length }, loop));
    const eachMs = (performance.now() - startMs) / served;
    if (length === 1) aloneMs = eachMs;
    best = Math.max(best, 1_000 / eachMs);
  }
  return { best, aloneMs };
}

/** Arrivals do not wait for responses. Only what succeeds before the end counts as served. */
async function arrive(attempt: Attempt, perSecond: number, seconds: number, signal: AbortSignal) {
  const open = new Set<Promise<void>>();
  let [arrived, sent, served] = [0, 0, 0];
  const startMs = performance.now();
  for (let ms = 0; ms < 1_000 * seconds; ms = performance.now() - startMs) {
    for (; arrived < (perSecond * ms) / 1_000; arrived++) {
      if (open.size >= openMax) continue;
      sent++;
      const call = attempt().then((isServed) => {
        open.delete(call);
        if (isServed) served++;
      });
      open.add(call);
    }
    await sleep(2, undefined, { signal });
  }
  return { sent, served, open, seconds };
}

/** When the first of three visits in a row begins that take at most twice as long as before. */
async function secondsUntilNormal(attempt: Attempt, aloneMs: number): Promise<string> {
  const noiseMs = 50;
  const endMs = performance.now();
  let normalMs = endMs;
  for (let inRow = 0; inRow < 3; inRow++) {
    if (normalMs - endMs > recoveryMsMax) return `over ${recoveryMsMax / 1_000}`;
    if (await Promise.race([attempt(), sleep(2 * aloneMs + noiseMs, false)])) continue;
    await sleep(250 + 2 * aloneMs);
    [inRow, normalMs] = [-1, performance.now()];
  }
  return fixed((normalMs - endMs) / 1_000, 1);
}
