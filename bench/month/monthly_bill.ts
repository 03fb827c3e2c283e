import { billing } from '../../src/shared/config/prices.ts';
import { limits } from '../../src/shared/config.ts';
import { costBeyondIncluded } from '../../src/shared/metrics/usage.ts';
import { loadRelease, type Release } from '../../test/compare/release.ts';
import { SlowSite } from '../../test/support/testing/slow_site.ts';
import { KV, KV_INCLUDED } from '../kv_prices.ts';
import { fixed, type Row, renderMarkdown, whole } from '../table.ts';
import { CYCLE, SessionApp, sessionSite, type Traffic } from './session_app.ts';

const TRAFFIC: readonly Traffic[] = [
  ...[0.5, 2, 5, 8, 15, 25, 50].map((rate) => ({ rate })),
  { rate: 8, holdsLease: true },
  { rate: 8, isByUrl: true },
];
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

/**
 * Yields a table in Markdown: what an app with sessions adds to the paid plan in a month.
 * @param against another checkout, which is measured too
 */
export async function* measureMonthlyBill(
  against: string | null,
  progress: (text: string) => void,
  signal: AbortSignal,
): AsyncGenerator<string> {
  for (const source of against === null ? ['checkout'] : ['checkout', against]) {
    const release = await loadRelease(source);
    const rows: Row[] = [];
    // An earlier release may take no password with a call.
    for (const traffic of TRAFFIC.filter(({ isByUrl }) => source === 'checkout' || !isByUrl)) {
      signal.throwIfAborted();
      const one = await monthOf(release, 1, traffic);
      const row = rowOf(traffic, one, await monthOf(release, 3, traffic));
      rows.push(row);
      progress(row.join(' | '));
    }
    yield `${release.name}, dollars a month beyond the plan:\n\n${renderMarkdown(HEADING, rows)}`;
  }
}

function rowOf({ rate, holdsLease, isByUrl }: Traffic, one: Month, three: Month): Row {
  const millions = (kind: 'requests' | 'rows_written') =>
    [one, three].map((it) => fixed(it[kind] / 1e6, 1));
  const awake = [...one.awake, ...three.awake.slice(0, 2)].map((it) => whole(100 * it));
  return [
    `${rate}${holdsLease ? ', beside a held lease' : ''}${isByUrl ? ', by URL with a password' : ''}`,
    ...[dollarsOf(one), dollarsOf(three), kvDollars(rate)].map((it) => `$${fixed(it, 2)}`),
    ...[millions('requests'), millions('rows_written'), awake].map((each) => each.join(' / ')),
  ];
}

function dollarsOf(month: Month): number {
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
    const { requests, awakeMs, rowsWritten, rowsRead } = slow;
    const awake = await app.run(seconds);
    const runs = billing.monthSeconds / seconds;
    const during = {
      // A call by a service binding is no request of the store's Worker.
      worker: traffic.isByUrl ? traffic.rate * billing.monthSeconds : 0,
      requests: runs * (slow.requests - requests),
      duration: (runs * billing.objectGigabytes * (slow.awakeMs - awakeMs)) / 1_000,
    };
    await app.cleanUp();
    const written = runs * (slow.rowsWritten - rowsWritten);
    const read = runs * (slow.rowsRead - rowsRead);
    return { ...during, rows_written: written, rows_read: read, awake };
  });
}
