import { expect, it } from 'vitest';
import { limits } from '../../shared/config.ts';
import { Database } from '../../testing/sql/database.ts';
import { freePlanLimit } from './database_probe.ts';
import { MetaTable } from './meta_table.ts';
import { Sql, type SqlValue } from './sql.ts';

/** A database with so many bytes of other rows, which takes no rows beyond its limit. */
function platform(bytes: number, bytesMax: number, refusal = 'SQLITE_FULL') {
  const database = new Database();
  const sizes = { peak: 0, now: () => bytes + database.databaseSize };
  const sql = new Sql({
    exec(query, ...bindings) {
      if (query.includes('INTO log_') && sizes.now() > bytesMax) throw new Error(refusal);
      sizes.peak = Math.max(sizes.peak, sizes.now());
      return database.exec(query, ...bindings);
    },
    get databaseSize() {
      return sizes.now();
    },
  });
  const start = (quota = 0) =>
    freePlanLimit(sql, { transactionSync: (body) => database.transaction(body) }, quota) !== null;
  return { sql, sizes, start };
}

it.each([8e8, 2e9])('writes nothing into a database of %i bytes, far from the limit', (bytes) => {
  const { sizes, start } = platform(bytes, 1e10);
  expect(start()).toBe(false);
  expect(sizes.peak).toBeLessThan(bytes + 100_000);
});

it('finds the limit at one start, frees the space again, and remembers the refusal', () => {
  const { sizes, start } = platform(990_000_000, 1e9);
  expect(start()).toBe(true);
  sizes.peak = 0;
  expect(start()).toBe(true);
  expect(sizes.peak).toBeLessThan(990_100_000);
});

it('forgets the refusal when the operator sets another quota', () => {
  const { sql, start } = platform(990_000_000, 1e10);
  new MetaTable(sql).set('probeFailures', 1_000);
  expect([start(), start(5e9)]).toEqual([true, false]);
});

it('does not probe again until the database has grown', () => {
  const { sizes, start } = platform(990_000_000, 1e10);
  expect(start()).toBe(false);
  expect(sizes.peak).toBeGreaterThan(990_000_000 + limits.probeRoomBytes);
  sizes.peak = 0;
  expect(start()).toBe(false);
  expect(sizes.peak).toBeLessThan(990_100_000);
});

it('takes no other failure for a limit, and lets the member start', () => {
  const { start } = platform(990_000_000, 1e9, 'internal error');
  expect([start(), start(), start()]).toEqual([false, false, false]);
});

it('does not trust the unfinished probes of an earlier release', () => {
  const { sql, start } = platform(600_000_000, 1e10);
  new MetaTable(sql).set('probeFailures', 2);
  expect(start()).toBe(false);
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

it.runIf(sqlite)('leaves the transaction of the event intact when SQLite refuses', () => {
  const database = new (sqlite as NodeSqlite).DatabaseSync(':memory:');
  database.exec('PRAGMA max_page_count = 1000; BEGIN');
  const sql = new Sql({
    databaseSize: 990_000_000,
    exec(query, ...bindings) {
      try {
        const rows = database.prepare(query).all(...bindings);
        return {
          raw: () => rows.map(Object.values),
          toArray: () => rows,
          rowsRead: 0,
          rowsWritten: 0,
        };
      } catch (error) {
        throw (error as { errcode: number }).errcode === 13 ? new Error('SQLITE_FULL') : error;
      }
    },
  });
  const transactionSync = <T>(body: () => T): T => {
    database.exec('SAVEPOINT probe');
    try {
      return body();
    } finally {
      database.exec('ROLLBACK TO probe');
    }
  };
  expect(freePlanLimit(sql, { transactionSync }, 0)).toBe(990_000_000);
  expect(() => database.exec('COMMIT')).not.toThrow();
});
