import { setTimeout as sleep } from 'node:timers/promises';
import type { Continent } from '../../src/shared/api/placement/round_trips.ts';
import { LoadConnection } from '../connection.ts';
import { Latencies } from '../latencies.ts';
import { PreparedLoop, type Tally } from '../loop.ts';
import { type Kind, kinds } from '../options.ts';
import { httpRequests } from '../requests.ts';
import { renderMarkdown } from '../table.ts';
import { type Layout, startDeployment } from './deployment.ts';

/** Each continent except Asia has at most two locations, so two members share one. */
const layouts: readonly Layout[] = [
  { name: 'one object', worker: 'object_worker.ts', locations: ['weur'] },
  { name: 'one region', worker: 'cluster_worker.ts', locations: ['weur', 'weur', 'weur'] },
  { name: 'one continent', worker: 'cluster_worker.ts', locations: ['weur', 'eeur', 'weur'] },
  { name: 'three continents', worker: 'cluster_worker.ts', locations: ['weur', 'enam', 'apac'] },
];

export const continents = {
  EU: 'Europe',
  NA: 'North America',
  SA: 'South America',
  AS: 'Asia',
  OC: 'Oceania',
  AF: 'Africa',
} as const satisfies Partial<Record<Continent, string>>;

const titles: Readonly<Record<Kind, string>> = {
  put: 'put',
  get: 'linearizable get',
  ser: 'serializable get',
};

/** So few that the distance decides, and not the processor. */
const connectionsPerContinent = 2;
/**
 * All distances and writes take so many times as long, and the results are divided by it. Otherwise
 * a busy machine would add more than the servers of a deployment.
 */
export const slowdown = 3;
const warmUpSeconds = 5;
const load = { keys: 100, valueBytes: 256, prepared: 100 };

/** By kind, continent and layout. */
type Results = Map<string, Latencies>;

/**
 * Measures latencies from six continents for several layouts.
 * @returns a table for each kind of request, as markdown
 */
export async function measureLayouts(
  seconds: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  const results: Results = new Map();
  for (const layout of layouts) {
    progress(`${layout.name}: ${layout.locations.join(', ')}`);
    const { url, stop } = await startDeployment(layout, slowdown, signal);
    try {
      for (const kind of kinds) {
        await measure(url, kind, warmUpSeconds, signal);
        for (const [continent, latencies] of await measure(url, kind, seconds, signal)) {
          results.set(keyOf(kind, continent, layout), latencies);
        }
      }
    } finally {
      await stop();
    }
  }
  return kinds.map((kind) => table(kind, results)).join('\n\n');
}

/** Clients of several continents at once. @throws if a request fails */
export async function measure(
  url: string,
  kind: Kind,
  seconds: number,
  signal: AbortSignal,
  from: readonly string[] = Object.keys(continents),
): Promise<Map<string, Latencies>> {
  const tallies = new Map<string, Tally>();
  const connections = from.flatMap((continent, seed) => {
    const tally = { requests: 0, errors: 0, latencies: new Latencies() };
    tallies.set(continent, tally);
    const header = `cf-ipcontinent: ${continent}\r\n`;
    const requests = httpRequests(new URL(url), { ...load, kind }, seed + 1, header);
    return Array.from(
      { length: connectionsPerContinent },
      (_, i) => new LoadConnection(new URL(url), new PreparedLoop(requests, i * 31, tally)),
    );
  });
  for (const connection of connections) connection.start();
  await sleep(seconds * 1_000, undefined, { signal });
  for (const connection of connections) connection.stop();
  for (const [continent, { errors }] of tallies) {
    if (errors > 0) throw new Error(`${errors} requests from ${continent} failed: ${kind}`);
  }
  return new Map([...tallies].map(([continent, { latencies }]) => [continent, latencies]));
}

function table(kind: Kind, results: Results): string {
  const rows = Object.entries(continents).map(([continent, name]) => {
    const cells = layouts.map((layout) => {
      const latencies = results.get(keyOf(kind, continent, layout));
      const percentile = (percent: number) => (latencies?.percentileMs(percent) ?? 0) / slowdown;
      return [50, 99].map((percent) => percentile(percent).toFixed(0)).join(', ');
    });
    return [name, ...cells];
  });
  const head = [titles[kind], ...layouts.map(({ name }) => name)];
  return renderMarkdown(head, rows);
}

function keyOf(kind: Kind, continent: string, { name }: Layout): string {
  return `${kind} ${continent} ${name}`;
}
