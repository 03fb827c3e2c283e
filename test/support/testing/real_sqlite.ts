import type { SqlValue } from '../../../src/server/storage/sql.ts';
import { PAGE_BYTES } from '../../../src/shared/lib/sqlite_pages.ts';
import type { Database } from '../../../src/testing/sql/database.ts';

interface Statement {
  all(...bindings: unknown[]): Record<string, SqlValue>[];
  run(...bindings: unknown[]): { changes: number };
}

interface Sqlite {
  readonly isTransaction: boolean;
  exec(query: string): void;
  prepare(query: string): Statement;
}

const SQLITE_FULL = 13;

/**
 * Puts SQLite itself behind the database of a test's object, for sizes that count its pages. As on
 * the platform, the writes of an event are one transaction, whose loss ends the instance.
 * @returns the largest size so far
 */
export function useRealSqlite(database: Database, bytesMax: number): () => number {
  // The types are those of Node 20, which has no SQLite.
  const module = process.getBuiltinModule('node:sqlite') as unknown;
  const { DatabaseSync } = module as { DatabaseSync: new (path: string) => Sqlite };
  const sqlite = new DatabaseSync(':memory:');
  sqlite.exec(`PRAGMA max_page_count = ${Math.floor(bytesMax / PAGE_BYTES)}`);
  const statements = new Map<string, Statement>();
  const prepared = (query: string) =>
    statements.get(query) ?? (statements.set(query, sqlite.prepare(query)).get(query) as Statement);
  const pages = (name: string) => Number(prepared(`PRAGMA ${name}`).all()[0]?.[name]);
  let peakBytes = 0;
  const size = () => {
    const bytes = PAGE_BYTES * (pages('page_count') - pages('freelist_count'));
    peakBytes = Math.max(peakBytes, bytes);
    return bytes;
  };
  const begin = () => {
    if (sqlite.isTransaction) return;
    sqlite.exec('BEGIN');
    queueMicrotask(() => sqlite.isTransaction && sqlite.exec('COMMIT'));
  };
  const write = (query: string, bindings: unknown[]): number => {
    begin();
    try {
      return prepared(query).run(...bindings).changes;
    } catch (error) {
      if ((error as { errcode?: number }).errcode !== SQLITE_FULL) throw error;
      if (!sqlite.isTransaction) database.fail();
      throw new Error('database or disk is full: SQLITE_FULL');
    }
  };
  const imitated = database.exec.bind(database);
  database.exec = (query, ...values) => {
    // SQLite's own clock is the real one.
    if (query.includes('unixepoch')) return imitated(query, ...values);
    const bindings = values.map(bindingOf);
    const isRead = query.startsWith('SELECT');
    const rows = isRead ? prepared(query).all(...bindings) : [];
    const rowsWritten = isRead ? 0 : write(query, bindings);
    const raw = () => rows.map(Object.values);
    return { raw, toArray: () => rows, rowsRead: rows.length, rowsWritten };
  };
  database.transaction = (body) => {
    begin();
    sqlite.exec('SAVEPOINT part');
    try {
      return body();
    } catch (error) {
      if (sqlite.isTransaction) sqlite.exec('ROLLBACK TO part');
      throw error;
    } finally {
      if (sqlite.isTransaction) sqlite.exec('RELEASE part');
    }
  };
  database.tableNames = () =>
    prepared("SELECT name FROM sqlite_master WHERE type = 'table'")
      .all()
      .map(({ name }) => String(name));
  database.clear = () => {
    for (const name of database.tableNames()) write(`DROP TABLE ${name}`, []);
  };
  Object.defineProperty(database, 'databaseSize', { get: size });
  return () => peakBytes;
}

function bindingOf(value: SqlValue): unknown {
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  return Number.isSafeInteger(value) ? BigInt(value as number) : value;
}
