import { billing } from '../../src/shared/config/prices.ts';
import { limits } from '../../src/shared/config.ts';
import { costBeyondIncluded } from '../../src/shared/metrics/usage.ts';
import { type Client, loadRelease, type Release } from '../../test/compare/release.ts';
import { SlowSite } from '../../test/support/testing/slow_site.ts';
import { KV, KV_INCLUDED } from '../kv_prices.ts';
import { fixed, type Row, renderMarkdown, whole } from '../table.ts';
import { type Job, Servers, serverSite } from './servers.ts';
import { billedShares, CYCLE, SessionApp, sessionSite, type Traffic } from './session_app.ts';

const TRAFFIC: readonly Traffic[] = [
  ...[0.5, 2, 5, 8, 15, 25, 50].map((rate) => ({ rate })),
  { rate: 8, holdsLease: true },
  { rate: 8, isByUrl: true },
  { rate: 8, isByUrl: true, holdsLease: true },
];
const REGISTRY = { servers: 3, ttl: 10, by: 'lease', watchers: 3 } as const;
export const JOBS = {
  '3 servers with leases of 10 s, and 3 watchers': REGISTRY,
  'the same in three locations': { ...REGISTRY, isSpread: true },
  'the same in one location, started 0.45 s apart': { ...REGISTRY, apartMs: 450 },
  '3 servers with leases of 60 s, and 3 watchers': { ...REGISTRY, ttl: 60 },
  '30 servers with leases of 60 s, and 3 watchers': { ...REGISTRY, servers: 30, ttl: 60 },
  '30 servers with presences of 10 s, and 3 watchers': { ...REGISTRY, servers: 30, by: 'presence' },
  'an election of three, with a TTL of 10 s': { servers: 3, ttl: 10, by: 'election' },
  'an election of one, with a TTL of 10 s': { servers: 1, ttl: 10, by: 'election' },
  'the same with a TTL of 60 s': { servers: 1, ttl: 60, by: 'election' },
  'the same with 10 s and `EDGETCD_QUIESCE_AFTER=0`': {
    servers: 1,
    ttl: 10,
    by: 'election',
    neverSleeps: true,
  },
} as const satisfies Record<string, Job>;
/** A whole number of the periods in which the jobs renew. */
const JOB_SECONDS = 300;
const DAY_SECONDS = 86_400;
/** A run has many wakes at low rates. */
const CALLS_MIN = 2_000;
/** It also spans the time between two sweeps, so that the flush at its end adds few rows. */
const SECONDS_MIN = limits.sweepMs / 1_000;
/** The idle time has adapted to the traffic by then. */
const WARM_SECONDS = 30;

const KINDS = ['worker', 'requests', 'duration', 'rows_written', 'rows_read'] as const;
type Month = Readonly<Record<(typeof KINDS)[number], number>> & {
  /** The share of the time for which each member is billed, the largest first. */
  readonly awake: readonly number[];
};

const HEADING = [
  'calls a second',
  'one member',
  'three members',
  'Workers KV',
  'millions of requests, one member / three',
  'millions of written rows',
  'billed time, %: one member / leader / follower',
];

const JOB_HEADING = [
  'job',
  'one member',
  'three members',
  'thousands of requests a day, one member / three',
  'thousands of written rows a day',
  'billed time, %: one member / leader / follower',
];

/**
 * Yields tables in Markdown: what servers with leases, and an app with sessions, add to the paid
 * plan in a month.
 * @param against another checkout, which is measured too
 */
export async function* measureMonthlyBill(
  against: string | null,
  progress: (text: string) => void,
  signal: AbortSignal,
): AsyncGenerator<string> {
  for (const source of against === null ? ['checkout'] : ['checkout', against]) {
    const release = await loadRelease(source);
    const title = `${release.name}, dollars a month beyond the plan:`;
    const jobs: Row[] = [];
    for (const [name, job] of Object.entries(JOBS)) {
      signal.throwIfAborted();
      const one = await monthOfJob(release, 1, job);
      const row = rowOfJob(name, one, await monthOfJob(release, 3, job));
      jobs.push(row);
      progress(row.join(' | '));
    }
    yield `${title}\n\n${renderMarkdown(JOB_HEADING, jobs)}`;
    const rows: Row[] = [];
    // An earlier release may take no password with a call.
    for (const traffic of TRAFFIC.filter(({ isByUrl }) => source === 'checkout' || !isByUrl)) {
      signal.throwIfAborted();
      const one = await monthOf(release, 1, traffic);
      const row = rowOf(traffic, one, await monthOf(release, 3, traffic));
      rows.push(row);
      progress(row.join(' | '));
    }
    yield `${title}\n\n${renderMarkdown(HEADING, rows)}`;
  }
}

function rowOf({ rate, holdsLease, isByUrl }: Traffic, one: Month, three: Month): Row {
  const millions = (kind: 'requests' | 'rows_written') =>
    [one, three].map((it) => fixed(it[kind] / 1e6, 1));
  const awake = percentsAwake(one, three);
  return [
    `${rate}${holdsLease ? ', beside a held lease' : ''}${isByUrl ? ', by URL with a password' : ''}`,
    ...[dollarsOf(one), dollarsOf(three), kvDollars(rate)].map((it) => `$${fixed(it, 2)}`),
    ...[millions('requests'), millions('rows_written'), awake].map((each) => each.join(' / ')),
  ];
}

function rowOfJob(name: string, one: Month, three: Month): Row {
  const daily = (kind: 'requests' | 'rows_written') =>
    [one, three].map((it) => whole((it[kind] * DAY_SECONDS) / billing.monthSeconds / 1e3));
  const usage = [daily('requests'), daily('rows_written'), percentsAwake(one, three)];
  return [
    name,
    ...[one, three].map((it) => `$${fixed(dollarsOf(it), 2)}`),
    ...usage.map((each) => each.join(' / ')),
  ];
}

function percentsAwake(one: Month, three: Month): string[] {
  return [...one.awake, ...three.awake.slice(0, 2)].map((it) => whole(100 * it));
}

export function dollarsOf(month: Month): number {
  return KINDS.reduce((sum, kind) => sum + costBeyondIncluded(kind, month[kind]), 0);
}

function kvDollars(rate: number): number {
  const millions = (rate * billing.monthSeconds) / 1e6;
  const writes = (2 * millions) / CYCLE;
  const beyond = (kind: keyof typeof KV, used: number) =>
    KV[kind] * Math.max(0, used - KV_INCLUDED[kind]);
  return beyond('read', millions - writes) + beyond('write', writes);
}

/** Runs the app in virtual time, and extrapolates its usage. */
function monthOf({ pool, client }: Release, members: number, traffic: Traffic): Promise<Month> {
  return SlowSite.run(pool.next(), sessionSite(members), async (slow) => {
    const app = await SessionApp.start(slow, client, traffic);
    await app.run(WARM_SECONDS);
    await app.cleanUp();
    const seconds = Math.max(SECONDS_MIN, CALLS_MIN / traffic.rate);
    const used = meter(slow, seconds);
    const awake = await app.run(seconds);
    const { requests, duration } = used();
    await app.cleanUp();
    // A call by a service binding is no request of the store's Worker.
    const worker = traffic.isByUrl ? traffic.rate * billing.monthSeconds : 0;
    return { ...used(), requests, duration, worker, awake };
  });
}

export function monthOfJob(
  { pool, client }: { pool: Pick<Release['pool'], 'next'>; client: Pick<Client, 'Etcd'> },
  members: number,
  job: Job,
  seconds = JOB_SECONDS,
): Promise<Month> {
  return SlowSite.run(pool.next(), serverSite(members, job), async (slow) => {
    const servers = await Servers.start(slow, client.Etcd, job);
    await slow.sleep(1_000 * WARM_SECONDS);
    const [used, shares, sent] = [meter(slow, seconds), billedShares(slow), servers.requests];
    await slow.sleep(1_000 * seconds);
    const worker = ((servers.requests - sent) * billing.monthSeconds) / seconds;
    const month = { ...used(), worker, awake: shares() };
    await servers.check();
    return month;
  });
}

/** @returns a function for the objects' usage from now on, repeated each `seconds` for a month */
function meter(slow: SlowSite, seconds: number): () => Omit<Month, 'worker' | 'awake'> {
  const { requests, awakeMs, rowsWritten, rowsRead } = slow;
  const runs = billing.monthSeconds / seconds;
  return () => ({
    requests: runs * (slow.requests - requests),
    duration: (runs * billing.objectGigabytes * (slow.awakeMs - awakeMs)) / 1_000,
    rows_written: runs * (slow.rowsWritten - rowsWritten),
    rows_read: runs * (slow.rowsRead - rowsRead),
  });
}
