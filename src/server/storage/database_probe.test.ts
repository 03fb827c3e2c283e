import { describe, expect, it } from 'vitest';
import { limits } from '../../shared/config.ts';
import { seededPrng } from '../../shared/lib/prng.ts';
import { Database } from '../../testing/sql/database.ts';
import { freePlanLimit, isNearFreePlan, isProbing, probe } from './database_probe.ts';
import { MetaTable } from './meta_table.ts';
import { Reserve } from './reserve.ts';
import { Sql, type SqlValue } from './sql.ts';

type Place = 'statement' | 'commit';

/** A database with so many bytes of other rows, where no row beyond the limit becomes durable. */
function platform(bytes: number, bytesMax: number, place: Place = 'statement') {
  const database = new Database();
  const site = {
    ...{ peak: 0, restarts: 0, nowMs: 0, isConfirmed: false },
    isReset: (_step: number) => false,
    isBroken: (_grows: boolean) => false,
  };
  const sleep = async (ms: number) => {
    site.nowMs += ms;
  };
  let isGrowing = false;
  const size = () => bytes + database.databaseSize;
  let [steps, isOver] = [0, false];
  const sql = new Sql({
    exec(query, ...bindings) {
      if (isOver) throw new Error('the instance has ended');
      if (query.includes('INTO log_') && site.isBroken(isGrowing)) throw new Error('out of memory');
      const cursor = database.exec(query, ...bindings);
      site.peak = Math.max(site.peak, size());
      if (place === 'statement' && size() > bytesMax) throw new Error('any text');
      return cursor;
    },
    get databaseSize() {
      return size();
    },
  });
  const transactionSync = <T>(body: () => T): T =>
    database.transaction(() => {
      isGrowing = true;
      const result = body();
      isOver = size() > bytesMax || site.isReset(steps++);
      if (isOver) throw new Error('the instance has ended');
      return result;
    });
  const meta = new MetaTable(sql);
  /** Starts instances until one serves. @returns the limit that it knows */
  const start = async (quota = 0): Promise<number | null> => {
    for (; site.restarts < 100; site.restarts++, isOver = false) {
      const known = freePlanLimit(meta, quota);
      if (known !== null || !(isProbing(meta) || isNearFreePlan(sql, meta))) return known;
      const sync = async () => {
        isGrowing = false;
      };
      const storage = { transactionSync, sync };
      const found = await probe(
        { sql, storage, sleep, wallClockMs: () => site.nowMs },
        meta,
        quota,
      ).catch(() => undefined);
      if (found === undefined) continue;
      site.isConfirmed = found?.isConfirmed ?? false;
      return found?.bytes ?? null;
    }
    throw new Error('the member does not start');
  };
  return { sql, meta, site, size, start };
}

it.each([8e8, 2e9])('writes nothing into a database of %i bytes, far from the limit', async (n) => {
  const { site, start } = platform(n, 1e10);
  expect(await start()).toBeNull();
  expect(site.peak).toBeLessThan(n + 100_000);
});

describe.each<Place>(['statement', 'commit'])('with a refusal at the %s', (place) => {
  it('finds the limit, frees the space again, and remembers it', async () => {
    const { site, size, start } = platform(990_000_000, 1e9, place);
    const limit = await start();
    expect(limit).toBeGreaterThan(1e9 - 2 * limits.reserveRowBytes);
    expect(limit).toBeLessThanOrEqual(1e9);
    expect(site.restarts).toBe(place === 'commit' ? limits.probeAttempts : 0);
    expect(size()).toBeLessThan(990_100_000);
    site.peak = 0;
    expect(await start()).toBe(limit);
    expect(site.peak).toBeLessThan(990_100_000);
  });

  it('confirms by small steps a limit that leaves no room for a large one', async () => {
    const { meta, site, start } = platform(999_500_000, 1e9, place);
    expect(await start()).toBeGreaterThan(999_900_000);
    expect([site.isConfirmed, freePlanLimit(meta, 0)]).toEqual([true, expect.any(Number)]);
  });

  it('neither confirms nor records a limit if no step was durable', async () => {
    const { meta, site, start } = platform(999_990_000, 1e9, place);
    expect(await start()).toBeGreaterThan(999_990_000);
    expect([site.isConfirmed, freePlanLimit(meta, 0), isProbing(meta)]).toEqual([
      false,
      null,
      false,
    ]);
  });
});

it('forgets the refusal when the operator sets another quota', async () => {
  const { meta, start } = platform(990_000_000, 1e10);
  meta.set('probeFailures', 1_000);
  expect([await start(), await start(5e9)]).toEqual([limits.freePlanBytes, null]);
});

it('keeps the usual reserve, and does not probe again until the database has grown', async () => {
  const { sql, meta, site, size, start } = platform(990_000_000, 1e10);
  expect(await start()).toBeNull();
  expect(site.peak).toBeGreaterThan(size() + limits.probeRoomBytes);
  const { bytes } = new Reserve(sql, meta);
  expect(Math.abs(bytes - limits.reserveBytes)).toBeLessThan(limits.reserveRowBytes);
  expect(Math.abs(size() - 990_000_000 - bytes)).toBeLessThan(10_000);
  site.peak = 0;
  expect(await start()).toBeNull();
  expect(site.peak).toBe(size());
});

it('takes no resets for a limit, although two of three steps meet one', async () => {
  const { site, start } = platform(990_000_000, 1e10);
  site.isReset = (step) => step % 3 > 0;
  expect([await start(), site.restarts > 50]).toEqual([null, true]);
});

it('takes no failure of all large rows for a limit', async () => {
  const { meta, site, start } = platform(990_000_000, 1e10);
  let writes = 0;
  site.isBroken = () => ++writes > 5;
  expect([await start(), freePlanLimit(meta, 0), isProbing(meta)]).toEqual([null, null, false]);
});

it('takes no brief failure of growth alone for a limit', async () => {
  const { site, start } = platform(990_000_000, 1e10);
  let writes = 0;
  site.isBroken = (grows) => grows && ++writes > 5 && site.nowMs < 1_500;
  expect(await start()).toBeNull();
});

it.each([0.05, 0.2, 0.5, 0.9])(
  'records no plan if a share of %f of all rows fails',
  async (share) => {
    const prng = seededPrng(1);
    for (let i = 0; i < 4; i++) {
      const { meta, site, start } = platform(990_000_000, 1e10);
      site.isBroken = () => prng.next() < share;
      await start();
      expect([site.isConfirmed, freePlanLimit(meta, 0)]).toEqual([false, null]);
    }
  },
);

it('does not trust the unfinished probes of an earlier release', async () => {
  const { meta, start } = platform(600_000_000, 1e10);
  meta.set('probeFailures', 2);
  expect(await start()).toBeNull();
});

// Node 20 has no SQLite.
const sqlite = process.getBuiltinModule?.('node:sqlite') as NodeSqlite | undefined;

interface NodeSqlite {
  DatabaseSync: new (
    path: string,
  ) => {
    exec(query: string): void;
    prepare(query: string): { all(...bindings: SqlValue[]): Record<string, SqlValue>[] };
  };
}

/** The last durable step leaves less room than another one takes: from no page to all but one. */
const PAGES_OF_A_STEP = limits.reserveRowBytes / 4096;
const PAGE_LIMITS = Array.from({ length: 8 }, (_, i) => 1_000 + (i * PAGES_OF_A_STEP) / 8);

it.runIf(sqlite).each(PAGE_LIMITS)('finds a limit of %i pages, and can commit', async (pages) => {
  const database = new (sqlite as NodeSqlite).DatabaseSync(':memory:');
  database.exec(`PRAGMA max_page_count = ${pages}; BEGIN`);
  const sql = new Sql({
    databaseSize: 990_000_000,
    exec(query, ...bindings) {
      const rows = database.prepare(query).all(...bindings);
      const raw = () => rows.map(Object.values);
      return { raw, toArray: () => rows, rowsRead: 0, rowsWritten: 0 };
    },
  });
  const transactionSync = <T>(body: () => T): T => {
    database.exec('SAVEPOINT probe');
    try {
      return body();
    } catch (error) {
      database.exec('ROLLBACK TO probe');
      throw error;
    }
  };
  const storage = { transactionSync, sync: async () => {} };
  const found = await probe(
    { sql, storage, sleep: async () => {}, wallClockMs: () => 0 },
    new MetaTable(sql),
    0,
  );
  expect(found).toEqual({ bytes: 990_000_000, isConfirmed: true });
  expect(() => database.exec('COMMIT')).not.toThrow();
});
