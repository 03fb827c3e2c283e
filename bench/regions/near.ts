import { setTimeout as sleep } from 'node:timers/promises';
import { App, FLAG_COUNT, FLAGS, markdown } from './app.ts';
import type { Reads, ReadsDone } from './app_worker.ts';
import { startDeployment } from './deployment.ts';
import { continents } from './layouts.ts';

type ReadOptions = Reads['options'];

const BOUNDED = { maxStalenessMs: 10_000 };
const kinds: Readonly<Record<string, ReadOptions>> = {
  bounded: BOUNDED,
  leased: { leased: true },
};

const isolatesPerContinent = 10;
/** Few enough to end well within a read lease, which a refresh would otherwise renew. */
const hitsPerIsolate = 30;
const farReads = 20;
const viewSizes = [FLAG_COUNT, 200, 4_000];

/**
 * Measures bounded and leased reads inside a Worker, each by a new client: those that the isolate
 * answers, and those that go to a replica.
 * @returns tables, as markdown
 */
export async function measureNear(
  _seconds: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<string> {
  progress('one object');
  const object = await measureObject(signal);
  const app = await App.start(signal);
  try {
    await app.fill(FLAGS, FLAG_COUNT);
    for (const size of viewSizes) await app.fill(`view${size}/`, size);
    await app.post('/v3/readleases', { declare: [btoa(FLAGS)] });
    const rows = [];
    for (const [continent, name] of Object.entries(continents)) {
      progress(`near reads: ${name}`);
      const cells = [];
      for (const [i, options] of Object.values(kinds).entries()) {
        const isolates = Array.from({ length: isolatesPerContinent }, (_, n) => continent + n);
        cells.push(
          await atReplica(app, continent, options),
          await inIsolate(app, continent, { isolates, key: FLAGS + i, options }),
        );
      }
      rows.push([name, object.get(continent) ?? '', ...cells]);
    }
    const columns = Object.keys(kinds).flatMap((kind) => [
      `${kind}, replica`,
      `${kind}, isolate (calls)`,
    ]);
    const views = [];
    for (const size of viewSizes) {
      const reads = { isolates: [`view${size}`], key: `view${size}/`, options: BOUNDED };
      const decoded = await inIsolate(app, 'OC', reads);
      // Many reads, because the first ones collect the garbage of the decoded views.
      const kept = await inIsolate(app, 'OC', { ...reads, keepsView: true }, 3_000);
      views.push([`${size}`, decoded, kept]);
    }
    return [
      markdown(['get in ms', 'one object', ...columns], rows),
      markdown(
        ['keys of 100 bytes in a view', 'ms in the isolate (calls)', 'with previous'],
        views,
      ),
    ].join('\n\n');
  } finally {
    await app.stop();
  }
}

/** The median from each continent. The Worker measures its call. */
async function measureObject(signal: AbortSignal): Promise<Map<string, string>> {
  const layout = { name: 'one object', worker: 'object_worker.ts', locations: ['weur'] } as const;
  const object = await startDeployment(layout, 1, signal);
  const measure = async (continent: string) => {
    const ms = [];
    for (let i = 0; i < farReads; i++) {
      const headers = { 'cf-ipcontinent': continent };
      const init = { method: 'POST', body: '{"key":"a"}', headers, signal };
      const response = await fetch(`${object.url}/v3/kv/range`, init);
      await response.text();
      ms.push(Number(response.headers.get('x-call-ms')));
    }
    return [continent, median(ms)] as const;
  };
  try {
    return new Map(await Promise.all(Object.keys(continents).map(measure)));
  } finally {
    await object.stop();
  }
}

/** The median, once the replica has its data and its proofs. */
async function atReplica(app: App, continent: string, options: ReadOptions): Promise<string> {
  const reads = (count: number): Reads => {
    return { isolates: Array(count).fill(continent), key: `${FLAGS}new`, isUnique: true, options };
  };
  await until(app, continent, reads(3), 'replica');
  const { ms, sources } = await app.read(continent, reads(farReads));
  return median(ms) + others(sources, 'replica');
}

/** The mean, because the clock of a Worker counts whole milliseconds. */
async function inIsolate(
  app: App,
  continent: string,
  reads: Reads,
  hits = hitsPerIsolate,
): Promise<string> {
  // The first view that an isolate keeps makes the next request another one.
  for (let i = 0; i < 2; i++)
    await until(app, continent, { ...reads, isConcurrent: true }, 'isolate');
  const isolates = reads.isolates.flatMap((name) => Array<string>(hits).fill(name));
  const { ms, sources, callsBefore, calls } = await app.read(continent, { ...reads, isolates });
  const meanMs = ms.reduce((sum, each) => sum + each, 0) / ms.length;
  return `${meanMs.toFixed(2)} (${calls - callsBefore})${others(sources, 'isolate')}`;
}

/** Reads until one source answers all reads. @throws if it does not within half a minute */
async function until(app: App, continent: string, reads: Reads, source: string): Promise<void> {
  const endMs = performance.now() + 30_000;
  while (others((await app.read(continent, reads)).sources, source) !== '') {
    if (performance.now() > endMs) throw new Error(`no ${source} answers reads from ${continent}`);
    await sleep(20);
  }
}

function others(sources: ReadsDone['sources'], expected: string): string {
  const count = sources.filter((source) => source !== expected).length;
  return count === 0 ? '' : `; ${count} of ${sources.length} from elsewhere`;
}

function median(ms: readonly number[]): string {
  return (ms.toSorted((a, b) => a - b)[ms.length >> 1] ?? 0).toFixed(0);
}
