import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Bill } from '../../src/cli/conditions/meter.ts';
import { limits } from '../../src/shared/config.ts';
import { assert } from '../../src/shared/lib/assert.ts';
import {
  billBy,
  billOf,
  deployEvicting,
  dollarsOf,
  post,
  untilServed,
} from '../cold/deployment.ts';
import { fixed, renderRows } from '../table.ts';
import { LOADS, type LoadName, SESSION_SECONDS, type Visit } from './loads.ts';

/** Enough for ten flushes and sweeps. */
const CALLS = 240;
/** Each call of three members takes three times as long, and its later work weighs less. */
const CALLS_OF_THREE = 80;
/** A read replays the writes since the last flush, so each of these follows a write. */
const READS = 48;
/** A little over a minute, so that each call of a rate limit finds its key overdue. */
const PAUSE_MS = 61_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const NAMES = Object.keys(LOADS) as LoadName[];

/** The bill for each call: until its keys are swept, and with the compaction and the backup. */
interface Cost {
  readonly swept: Bill;
  readonly all: Bill;
}

const DOLLARS = '$ for a million, with all later work';
const TABLES: Readonly<Record<string, (cost: Cost) => string>> = {
  [DOLLARS]: ({ all }) => fixed(1e6 * dollarsOf(all), 2),
  '$ for a million, before the compaction': ({ swept }) => fixed(1e6 * dollarsOf(swept), 2),
  'rows written for a call': ({ all }) => fixed(all.rowsWritten, 2),
  'rows read for a call': ({ all }) => fixed(all.rowsRead, 0),
  'ms billed for a call': ({ all }) => fixed(1_000 * all.activeSeconds, 0),
};

/**
 * Bills an app that makes a call a minute to a store with backups, in the real runtime.
 * @param against another checkout, which runs beside this one if it has this benchmark; null: none
 */
export async function measureApp(against: string | null, signal: AbortSignal): Promise<string> {
  const own = (name: string) => fileURLToPath(new URL(name, import.meta.url));
  const layouts = (path: string, suffix = '') => [
    { name: `one member${suffix}`, members: 1, path },
    { name: `three${suffix}`, members: 3, path },
  ];
  const rival = against && resolve(against, 'bench/app/app_worker.ts');
  const subjects = [
    ...layouts(own('app_worker.ts')),
    ...(rival && existsSync(rival) ? layouts(rival, ', rival') : []),
    { name: 'plain object', members: 0, path: own('object_worker.ts') },
  ];
  const stops: (() => Promise<void>)[] = [];
  try {
    const apps: App[] = [];
    for (const { path, members } of subjects)
      apps.push(new App(await deployEvicting(path, members, {}, stops), members, signal));
    const columns = await Promise.all(apps.map((app) => app.measure()));
    const tables = Object.entries(TABLES).map(([title, cell]) => {
      const kv = (text: string) => (title === DOLLARS ? [text] : []);
      const cells = columns.map((costs) => costs.map(cell));
      const rows = NAMES.map((name, i) => [
        name,
        ...cells.map((column) => column[i] ?? ''),
        ...kv(fixed(LOADS[name].kvDollars, 2)),
      ]);
      return renderRows([
        [title, ...subjects.map(({ name }) => name), ...kv('Workers KV')],
        ...rows,
      ]);
    });
    return tables.join('\n\n');
  } finally {
    await Promise.all(stops.map((stop) => stop()));
  }
}

class App {
  readonly #url: string;
  readonly #calls: number;
  readonly #signal: AbortSignal;
  /** The Worker's time, which begins two days ahead. */
  #nowMs = Date.now() + 2 * DAY_MS;

  constructor(url: string, members: number, signal: AbortSignal) {
    this.#url = url;
    this.#calls = members > 1 ? CALLS_OF_THREE : CALLS;
    this.#signal = signal;
  }

  async measure(): Promise<Cost[]> {
    await untilServed(() => post(this.#url, { load: 'a new session', i: 0 }), this.#signal);
    await this.#finish();
    const costs: Cost[] = [];
    for (const load of NAMES)
      costs.push(await (load === 'a read of a session' ? this.#reads(load) : this.#writes(load)));
    return costs;
  }

  async #writes(load: LoadName): Promise<Cost> {
    const before = await billOf(this.#url);
    for (let i = 0; i < this.#calls; i++) await this.#visit({ load, i });
    const { swept, compacted, saved } = await this.#finish();
    // One backup serves the calls of a whole day.
    const days = (this.#calls * PAUSE_MS) / DAY_MS;
    const all = billBy((kind) => compacted[kind] + days * (saved[kind] - compacted[kind]));
    const forCall = (after: Bill) => billBy((kind) => (after[kind] - before[kind]) / this.#calls);
    return { swept: forCall(swept), all: forCall(all) };
  }

  async #reads(load: LoadName): Promise<Cost> {
    let all = billBy(() => 0);
    for (let i = 0; i < READS; i++) {
      await this.#visit({ load: 'a new session', i });
      const before = await billOf(this.#url);
      await this.#visit({ load, i }, 0);
      const after = await billOf(this.#url);
      all = billBy((kind) => all[kind] + (after[kind] - before[kind]) / READS);
    }
    await this.#finish();
    return { swept: all, all };
  }

  /**
   * Does all that the calls have left for later. It ends at a full hour, so that each series meets
   * the sweeps in the same phase.
   * @returns the bills after the last sweep, the compaction and the backup
   */
  async #finish(): Promise<Record<'swept' | 'compacted' | 'saved', Bill>> {
    await this.#skip(1_000 * SESSION_SECONDS + limits.sweepMs + PAUSE_MS);
    const swept = await billOf(this.#url);
    await this.#visit({ i: 0 });
    const compacted = await billOf(this.#url);
    const endMs = this.#nowMs + 2 * DAY_MS;
    while ((await this.#skip(HOUR_MS - (this.#nowMs % HOUR_MS))) > 0)
      assert(this.#nowMs < endMs, 'an idle store has no alarm');
    return { swept, compacted, saved: await billOf(this.#url) };
  }

  async #visit(visit: Visit, pauseMs = PAUSE_MS): Promise<void> {
    await post(this.#url, visit);
    await this.#skip(pauseMs);
  }

  /** Each alarm and the next call find all objects evicted. @returns the alarms left */
  async #skip(ms: number): Promise<number> {
    this.#nowMs += ms;
    for (;;) {
      this.#signal.throwIfAborted();
      await post(`${this.#url}/evict`);
      const { hasRung, alarms } = JSON.parse(
        await post(`${this.#url}/skip`, { untilMs: this.#nowMs }),
      );
      if (!hasRung) return alarms;
    }
  }
}
