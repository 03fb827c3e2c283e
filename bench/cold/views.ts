import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Bill } from '../../src/cli/conditions/meter.ts';
import { median } from '../summary.ts';
import { fixed, renderRows } from '../table.ts';
import { billBy, billOf, deployEvicting, dollarsOf, post, untilServed } from './deployment.ts';
import { PLAIN_VIEWS, VIEWS, type ViewName } from './view_list.ts';

/** Enough for a flush and for samples of the cost meter. */
const SERIES = 24;
/** A get replays the writes since the last flush. These are half of the most that it can find. */
const UNFLUSHED_PUTS = 12;
const POLL_MS = 60;
const SLEEP_MS_MAX = 30_000;
const NAMES = Object.keys(VIEWS) as ViewName[];

/** Without members, it is the hand-written object. */
const LAYOUTS = [
  { name: 'one member', members: 1, variables: {} },
  { name: 'three', members: 3, variables: {} },
  {
    name: 'three continents',
    members: 3,
    variables: {
      ETCD_LOCATION_HINTS: 'm1=weur,m2=enam,m3=apac',
      ETCD_HEARTBEAT_INTERVAL: '500',
      ETCD_ELECTION_TIMEOUT: '5000',
    },
  },
  { name: 'plain object', members: 0, variables: {} },
] as const;

/** One view, and for how long after its end an object was billed. */
type Sample = Bill & { readonly tailMs: number };

const perMillion = (bill: Bill) => 1e6 * dollarsOf(bill);

const TABLES: Readonly<Record<string, (series: readonly Sample[]) => string>> = {
  '$ for a million cold views, with later work': (series) =>
    fixed(series.reduce((sum, each) => sum + perMillion(each), 0) / series.length, 2),
  '$ for a million, by the median view': (series) => fixed(median(series.map(perMillion)), 2),
  'rows written by the median view': (series) =>
    fixed(median(series.map(({ rowsWritten }) => rowsWritten)), 0),
  'ms billed after the median view': (series) =>
    fixed(median(series.map(({ tailMs }) => tailMs)), 0),
};

/**
 * Measures series of page views, each of which finds all objects evicted.
 * @param against another checkout, whose first two layouts run beside these; null: none
 */
export async function measureViews(against: string | null, signal: AbortSignal): Promise<string> {
  const stops: (() => Promise<void>)[] = [];
  const own = fileURLToPath(new URL('.', import.meta.url));
  const subjects = [
    ...LAYOUTS.map((layout) => ({ layout, name: `${layout.name}`, folder: own })),
    ...LAYOUTS.slice(0, against === null ? 0 : 2).map((layout) => ({
      ...{ layout, name: `${layout.name}, rival` },
      folder: join(resolve(against ?? ''), 'bench/cold'),
    })),
  ];
  try {
    const apps: App[] = [];
    for (const { layout, folder } of subjects) {
      const { members, variables } = layout;
      const path = join(folder, members ? 'view_worker.ts' : '../regions/object_worker.ts');
      apps.push(
        new App(await deployEvicting(path, members, variables, stops), members === 0, signal),
      );
    }
    const columns = await Promise.all(apps.map((app) => app.measure()));
    const tables = Object.entries(TABLES).map(([title, cell]) => {
      const rows = NAMES.map((name, i) => [name, ...columns.map((all) => cell(all[i] ?? []))]);
      return renderRows([[title, ...subjects.map(({ name }) => name)], ...rows]);
    });
    return tables.join('\n\n');
  } finally {
    await Promise.all(stops.map((stop) => stop()));
  }
}

class App {
  readonly #url: string;
  readonly #isPlain: boolean;
  readonly #signal: AbortSignal;

  constructor(url: string, isPlain: boolean, signal: AbortSignal) {
    this.#url = url;
    this.#isPlain = isPlain;
    this.#signal = signal;
  }

  /**
   * The last view of a series that writes also compacts, which flushes. So the series pays for all
   * that it has left behind.
   */
  async measure(): Promise<Sample[][]> {
    // This creates all tables.
    await untilServed(() => this.#view('put under a lock', true), this.#signal);
    await this.#tailMs();
    const all: Sample[][] = [];
    for (const name of NAMES) {
      const isRead = name === 'get' || name === 'login, get';
      for (let i = 0; isRead && i < UNFLUSHED_PUTS; i++) await this.#sample('put', false);
      const series: Sample[] = [];
      for (let i = 1; i <= SERIES; i++)
        series.push(await this.#sample(name, !isRead && i === SERIES));
      if (isRead) await this.#sample('put', true);
      all.push(series);
    }
    return all;
  }

  async #sample(name: ViewName, compacts: boolean): Promise<Sample> {
    await post(`${this.#url}/evict`);
    const before = await billOf(this.#url);
    await this.#view(name, compacts);
    const tailMs = await this.#tailMs();
    const after = await billOf(this.#url);
    return { ...billBy((kind) => after[kind] - before[kind]), tailMs };
  }

  async #view(view: ViewName, compacts: boolean): Promise<void> {
    if (!this.#isPlain) {
      await post(`${this.#url}/?${new URLSearchParams({ view })}${compacts ? '&compact' : ''}`);
      return;
    }
    const steps = PLAIN_VIEWS[view]
      .map((step) => step.split(' '))
      .map(([method, key]) => ({ key, ...(method === 'put' && { value: `${Math.random()}` }) }));
    await post(this.#url, steps);
  }

  /** Waits until no object is billed. The hand-written one has no timers. */
  async #tailMs(): Promise<number> {
    for (let waitedMs = 0; waitedMs < SLEEP_MS_MAX; waitedMs += POLL_MS) {
      await sleep(POLL_MS, null, { signal: this.#signal });
      const ms: number | null = this.#isPlain ? 0 : JSON.parse(await post(`${this.#url}/tail`));
      if (ms !== null) return ms;
    }
    throw new Error(`the cluster is still awake ${SLEEP_MS_MAX} ms after a view`);
  }
}
