import { setTimeout as sleep } from 'node:timers/promises';
import { type Cost, describeReason, readCost } from '../../browse/cost.ts';
import { sleepLimits } from '../../shared/config/sleep.ts';
import { Failure } from '../failure.ts';
import { msText } from './report.ts';
import { EVENT_MS, eventsOf, expect, opensSocket, type Trial, timed } from './store_checks.ts';

/** A cluster falls asleep after five seconds, and the platform evicts its objects ten later. */
const IDLE_MS = 18_000;
/** An alarm that is later than this is worth a note. */
const LATE_MS = 3_000;
/** A late alarm prolongs the lease, whose end then takes a second alarm. */
const LATE_MS_MAX = 2 * sleepLimits.outageMs + sleepLimits.lateWakeMs;

/** Lets a lease expire without a further request, which takes an alarm in a sleeping cluster. */
export async function checkExpiry(trial: Trial): Promise<void> {
  const { report, keys, session, socket, signal, leases } = trial;
  const watched = (await opensSocket(session)) ? socket : keys;
  await using watcher = await watched
    .watch()
    .key('leased')
    .only('delete')
    .signal(signal)
    .create({ timeoutMs: EVENT_MS });
  const lease = keys.lease(IDLE_MS / 1_000, { keepalive: false });
  leases.push(lease);
  const startMs = performance.now();
  await lease.put('leased', '');
  const ttlMs = 1_000 * lease.ttlSeconds;
  report.line('ok', `a lease of ${msText(ttlMs)} is granted; waiting for its end`);
  await eventsOf(watcher)(
    ttlMs + LATE_MS_MAX,
    ": the platform's alarms do not fire, or are over a minute late",
  );
  const lateMs = performance.now() - startMs - ttlMs;
  if (lateMs < 0) throw new Failure(`a lease has ended ${msText(-lateMs)} early`);
  const text = `the lease expired without a request, and its event came ${msText(lateMs)} later`;
  if (lateMs < LATE_MS) report.line('ok', text);
  else report.line('note', `${text}: the platform's alarms are late`);
}

/** Leaves the cluster alone, and measures the first request afterwards. */
export async function checkSleep({ report, etcd, keys, signal }: Trial): Promise<void> {
  // A scrape of the metrics wakes no member.
  const scrape = async () => readCost(await etcd.maintenance.metrics());
  let isKnown = true;
  await report.optional('whether the members sleep', async () => {
    isKnown = (await scrape()).members.some(({ isAwake }) => isAwake !== null);
  });
  if (!isKnown) return report.line('note', 'this server does not say that it can sleep');
  await sleep(IDLE_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
  await report.optional('whether the members sleep', async () => {
    report.line(...describeSleep(await scrape()));
  });
  const getMs = await timed(async () => expect(await keys.get('first'), '', 'a get'));
  const putMs = await timed(() => keys.put('first', ''));
  report.line('ok', `the first get afterwards took ${msText(getMs)}, a put ${msText(putMs)}`);
}

function describeSleep({ members, leases }: Cost): readonly ['ok' | 'note', string] {
  const idle = `after ${msText(IDLE_MS)} without a request of this check`;
  const awake = members.filter(({ isAwake }) => isAwake);
  if (awake.length > 0) {
    const reasons = awake.flatMap((member) => member.reasons.map(describeReason));
    const why = reasons.length > 0 ? `: ${[...new Set(reasons)].join(', ')}` : '';
    return ['note', `${awake.map(({ name }) => name).join(', ')} still awake ${idle}${why}`];
  }
  // Only a member that is in memory counts its leases.
  if (leases === null)
    return ['ok', `the members sleep ${idle}, and the platform has evicted them`];
  return ['note', `the members sleep ${idle}, but the platform keeps them in memory`];
}
