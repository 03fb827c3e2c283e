import { setTimeout as sleep } from 'node:timers/promises';
import { billing, prices } from '../../src/shared/config/prices.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { App, FLAG_COUNT, FLAGS, markdown } from './app.ts';
import { continents } from './layouts.ts';

const isolateCounts = [50, 300, 3_000];
const readsPerSecond = 1_000;
const options = { maxStalenessMs: 10_000 };

import { KV } from '../kv_prices.ts';

/** The isolates start during the first bound, so that their refreshes do not come in waves. */
const startSeconds = 10;
const warmUpSeconds = 18;
const countedSeconds = 18;
const tickMs = 120;
/** Beyond this the machine is too slow. The table then shows fewer reads, instead of timeouts. */
const openRequestsMax = 36;

/** What the objects use. The requests to the app's Worker cost the same with any store. */
const kinds = ['requests', 'duration', 'rows_read', 'rows_written'] as const;
type Usage = Record<(typeof kinds)[number], number>;

interface Tally {
  reads: number;
  hits: number;
  calls: number;
}

/**
 * Reads a view at an even rate from all continents, in random isolates, and extends the usage that
 * members and replicas have counted to a month.
 * @returns a table, as markdown
 */
export async function measureReadCost(
  _seconds: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  const kvDollars = (readsPerSecond * billing.monthSeconds * KV.read) / 1e6;
  const app = await App.start(signal);
  const rows = [];
  try {
    await app.fill(FLAGS, FLAG_COUNT);
    for (const count of isolateCounts) {
      progress(`the cost of reads in ${count} isolates`);
      const { tally, used, seconds } = await measure(app, count, signal);
      const dollars = kinds.reduce((sum, kind) => sum + used[kind] * prices[kind].dollars, 0);
      const monthDollars = (dollars / seconds) * billing.monthSeconds;
      rows.push([
        `${count}`,
        (tally.reads / seconds).toFixed(0),
        `${((100 * tally.hits) / tally.reads).toFixed(1)} %`,
        (tally.calls / seconds).toFixed(1),
        (used.requests / seconds).toFixed(1),
        (used.duration / billing.objectGigabytes / seconds).toFixed(1),
        monthDollars.toFixed(0),
        `${((100 * monthDollars) / kvDollars).toFixed(1)} %`,
      ]);
    }
  } finally {
    await app.stop();
  }
  const rates = ['reads/s', 'hits', 'calls of gateways/s', 'billed requests/s', 'active objects'];
  const costs = ['$ a month', `of Workers KV ($${kvDollars.toFixed(0)})`];
  return markdown(['isolates, bound of 10 s', ...rates, ...costs], rows);
}

async function measure(app: App, count: number, signal: AbortSignal) {
  await create(app, count);
  const stopped = new AbortController();
  const tally = { reads: 0, hits: 0, calls: 0 };
  const load = offer(app, count, tally, stopped.signal);
  const sampleAfter = async (seconds: number) => {
    await Promise.race([load, sleep(seconds * 1_000, undefined, { signal })]);
    return { atMs: performance.now(), ...tally, ...(await usageOf(app)) };
  };
  try {
    const first = await sampleAfter(warmUpSeconds);
    const last = await sampleAfter(countedSeconds);
    const during = <K extends keyof typeof first>(names: readonly K[]) =>
      Object.fromEntries(names.map((name) => [name, last[name] - first[name]])) as Record<
        K,
        number
      >;
    const seconds = (last.atMs - first.atMs) / 1_000;
    return { tally: during(['reads', 'hits', 'calls']), used: during(kinds), seconds };
  } finally {
    stopped.abort();
    await load;
  }
}

/** The names of the isolates in each continent. */
function isolatesOf(count: number): (readonly [continent: string, names: string[]])[] {
  return Object.keys(continents).map((continent, i, { length: places }) => {
    const length = Math.ceil((count - i) / places);
    return [continent, Array.from({ length }, (_, n) => `${count} ${continent} ${n}`)];
  });
}

/** A new gateway takes milliseconds for its first request, and here all share one thread. */
async function create(app: App, count: number): Promise<void> {
  const inContinent = async ([continent, names]: readonly [string, string[]]) => {
    for (let first = 0; first < names.length; first += 50) {
      const isolates = names.slice(first, first + 50);
      await app.read(continent, { isolates, key: `${FLAGS}0`, isConcurrent: true, options });
    }
  };
  await Promise.all(isolatesOf(count).map(inContinent));
}

/** Sends the reads on time, whether earlier ones have ended or not. @throws if one fails */
async function offer(app: App, count: number, tally: Tally, stopped: AbortSignal): Promise<void> {
  const places = isolatesOf(count);
  const prng = seededPrng(count);
  const length = (readsPerSecond * tickMs) / 1_000 / places.length;
  const startMs = performance.now();
  const sent: Promise<void>[] = [];
  let open = 0;
  for (let tick = 1; !stopped.aborted; tick++) {
    const started = Math.min(1, (tick * tickMs) / (startSeconds * 1_000));
    for (const [continent, names] of places) {
      if (open >= openRequestsMax) continue;
      open++;
      const pick = () => names[Math.floor(prng.next() * names.length * started)] ?? '';
      const reads = { isolates: Array.from({ length }, pick), key: FLAGS, isConcurrent: true };
      const done = app.read(continent, { ...reads, options }).then(({ sources, calls }) => {
        open--;
        tally.reads += sources.length;
        tally.hits += sources.filter((source) => source === 'isolate').length;
        tally.calls = Math.max(tally.calls, calls);
      });
      done.catch(() => {});
      sent.push(done);
    }
    await sleep(Math.max(0, startMs + tick * tickMs - performance.now()));
  }
  await Promise.all(sent);
}

/** @throws if an object has not reported its usage */
async function usageOf(app: App): Promise<Usage> {
  const metrics = await (await fetch(`${app.url}/metrics`)).text();
  const sumOf = (kind: string): number => {
    const line = new RegExp(`^edgetcd_deployment_month_usage\\{kind="${kind}"\\} (.+)$`, 'm');
    const [, value] = line.exec(metrics) ?? [];
    if (value === undefined) throw new Error(`/metrics has no sum for the usage of ${kind}`);
    return Number(value);
  };
  return Object.fromEntries(kinds.map((kind) => [kind, sumOf(kind)])) as Usage;
}
