import type { Etcd } from '../src/client/index.ts';
import { billing } from '../src/shared/config/prices.ts';
import { assert, must } from '../src/shared/lib/assert.ts';
import { seededPrng } from '../src/shared/lib/prng.ts';
import { costBeyondIncluded } from '../src/shared/metrics/usage.ts';
import { loadRelease, type Release } from '../test/compare/release.ts';
import { fakeBucket } from '../test/support/testing/bucket.ts';
import { boundGateway, boundSite } from '../test/support/testing/busy_key.ts';
import { SlowSite } from '../test/support/testing/slow_site.ts';
import { SESSION_SECONDS } from './app/loads.ts';
import { KV, KV_INCLUDED } from './kv_prices.ts';
import { fixed, type Row, renderMarkdown, whole } from './table.ts';

const CALLS_PER_SECOND = [0.5, 2, 5, 15, 50];
/** A run is long enough for many wakes at low rates, and for the periodic work at high rates. */
const CALLS_MIN = 2_000;
const SECONDS_MIN = 120;
/** Of so many calls, one creates a session, one renews a session, and the others read one. */
const CYCLE = 20;
const GATEWAYS = 8;
const SESSION = 's'.repeat(200);
const PUTS_PER_TXN = 100;
/** The members have saved their first backup by then. */
const SETTLE_MS = 30 * 60_000;

const KINDS = ['requests', 'duration', 'rows_written', 'rows_read'] as const;
type Month = Readonly<Record<(typeof KINDS)[number], number>>;

const HEADING = [
  'calls a second',
  'one member',
  'three members',
  'Workers KV',
  'millions of requests, one member / three',
  'millions of written rows',
  'awake, %',
];

/**
 * Yields a table in Markdown: what an app with sessions adds to the paid plan in a month.
 * @param against another checkout, which is measured too
 */
export async function* measureMonthlyBill(
  against: string | null,
  progress: (text: string) => void,
): AsyncGenerator<string> {
  for (const source of against === null ? ['checkout'] : ['checkout', against]) {
    const release = await loadRelease(source);
    const rows: Row[] = [];
    for (const rate of CALLS_PER_SECOND) {
      const row = rowOf(rate, await monthOf(release, 1, rate), await monthOf(release, 3, rate));
      rows.push(row);
      progress(row.join(' | '));
    }
    yield `${release.name}, dollars a month beyond the plan:\n\n${renderMarkdown(HEADING, rows)}`;
  }
}

function rowOf(rate: number, one: Month, three: Month): Row {
  const millions = (kind: keyof Month) => [one, three].map((it) => fixed(it[kind] / 1e6, 1));
  const always = billing.monthSeconds * billing.objectGigabytes;
  const awake = [one.duration, three.duration / 3].map((it) => whole((100 * it) / always));
  return [
    `${rate}`,
    ...[dollarsOf(one), dollarsOf(three), kvDollars(rate)].map((it) => `$${fixed(it, 2)}`),
    ...[millions('requests'), millions('rows_written'), awake].map((pair) => pair.join(' / ')),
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

/** Runs some thousand calls in virtual time, and extrapolates their usage. */
function monthOf({ pool, client }: Release, members: number, rate: number): Promise<Month> {
  const site = boundSite(members);
  const variables = { ...site.variables, BACKUPS: fakeBucket().bucket as never };
  const options = { ...site, variables, conditions: { syncMs: 20 } };
  return SlowSite.run(pool.next(), options, async (slow) => {
    const prng = seededPrng(1);
    const below = (count: number) => Math.floor(count * prng.next());
    const gateways: Etcd[] = [];
    while (gateways.length < GATEWAYS) {
      const binding = await boundGateway(slow, client.Etcd);
      gateways.push(slow.site.client({ binding }, client.Etcd));
    }
    const etcd = () => must(gateways[below(GATEWAYS)], 'a gateway');
    await slow.sleep(SETTLE_MS);
    const newKey = () => `session/${below(2 ** 32).toString(36)}`;
    const keys = Array.from({ length: (SESSION_SECONDS * rate) / CYCLE }, newKey);
    await fill(etcd(), keys);
    await cleanUp(etcd());
    await slow.sleep(15_000);

    // The sessions of the last twenty minutes are in use.
    const inUse = keys.length / 3;
    const call = async (place: number): Promise<void> => {
      const kv = new client.EtcdKV(etcd());
      if (place === 0) keys.push(newKey());
      const key = must(keys.at(place === 0 ? -1 : -2 - below(inUse)), 'a session');
      if (place < 2) await kv.put(key, SESSION, { expirationTtl: SESSION_SECONDS });
      else assert((await kv.get(key)) === SESSION, 'a session in use exists');
    };
    const seconds = Math.max(SECONDS_MIN, CALLS_MIN / rate);
    const { requests, awakeMs, rowsWritten, rowsRead } = slow;
    // Independent random times are Poisson arrivals, whose total does not vary.
    await Promise.all(
      Array.from({ length: rate * seconds }, (_, i) =>
        slow.sleep(below(1_000 * seconds)).then(() => call(i % CYCLE)),
      ),
    );
    const runs = billing.monthSeconds / seconds;
    const during = {
      requests: runs * (slow.requests - requests),
      duration: (runs * billing.objectGigabytes * (slow.awakeMs - awakeMs)) / 1_000,
    };
    await cleanUp(etcd());
    const written = runs * (slow.rowsWritten - rowsWritten);
    return { ...during, rows_written: written, rows_read: runs * (slow.rowsRead - rowsRead) };
  });
}

/** The sessions of the last hour, so that old sessions expire as fast as new ones begin. */
async function fill(etcd: Etcd, keys: readonly string[]): Promise<void> {
  const ttlOf = (i: number) => 15 + Math.ceil((SESSION_SECONDS * i) / keys.length);
  const puts = keys.map((key, i) => etcd.put(key).value(SESSION).ttl(ttlOf(i)));
  while (puts.length > 0)
    await etcd
      .txn()
      .then(...puts.splice(0, PUTS_PER_TXN))
      .commit();
}

/** The work that calls leave for later: the deletion of expired keys, and the compaction. */
async function cleanUp(etcd: Etcd): Promise<void> {
  await etcd.getAll().prefix('session/').count();
  const { revision } = await etcd.put('other', 'key');
  await etcd.call('/v3/kv/compaction', { revision, physical: true });
}
