import { RELEASE } from '../../shared/config/release.ts';
import { schemaMismatch } from '../../shared/lib/schema.ts';
import { blobOf, type Sql, type SqlValue } from './sql.ts';

/**
 * The version of the tables under storage/ and of their records. In version 2, the log of a cluster
 * begins after index 1. The state's rows have a version of their own.
 */
export const SCHEMA_VERSION = 2;

export function hasMetaTable(sql: Sql): boolean {
  const query = "SELECT name FROM sqlite_master WHERE type = 'table' AND name = 'meta' LIMIT 1";
  return sql.row(query) !== null;
}

/** Named values. Format versions live here, because the platform forbids `PRAGMA user_version`. */
export class MetaTable {
  readonly #sql: Sql;

  constructor(sql: Sql) {
    this.#sql = sql;
    // The platform takes the statement for a write even if the table exists, and responses wait.
    if (!hasMetaTable(sql)) {
      sql.run('CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value) WITHOUT ROWID');
    }
    if (this.number('schemaVersion') !== null) return;
    this.set('schemaVersion', SCHEMA_VERSION);
    this.set('release', RELEASE);
  }

  get schemaVersion(): number {
    return this.number('schemaVersion') ?? SCHEMA_VERSION;
  }

  /** @throws Error when the tables are of another version: see migrations.ts */
  checkSchema(): void {
    const mismatch = schemaMismatch(this.schemaVersion, SCHEMA_VERSION, this.text('release'));
    if (mismatch !== null) throw new Error(mismatch);
  }

  number(name: string): number | null {
    const value = this.#get(name);
    return typeof value === 'number' ? value : null;
  }

  text(name: string): string | null {
    const value = this.#get(name);
    return typeof value === 'string' ? value : null;
  }

  bytes(name: string): Uint8Array | null {
    const value = this.#get(name);
    return value === null || typeof value !== 'object' ? null : blobOf(value);
  }

  set(name: string, value: SqlValue): void {
    this.#sql.run('INSERT OR REPLACE INTO meta VALUES (?, ?)', name, value);
  }

  #get(name: string): SqlValue {
    return this.#sql.row('SELECT value FROM meta WHERE name = ?', name)?.[0] ?? null;
  }
}
