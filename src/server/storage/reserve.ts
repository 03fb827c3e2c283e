import { limits } from '../../shared/config.ts';
import type { MetaTable } from './meta_table.ts';
import type { Sql } from './sql.ts';

/** The prefix of the log's tables, so that the deletion of a cluster drops it with them. */
const TABLE = 'log_reserve';
const SIZE_ROW = 'reserveBytes';

/**
 * Space that a large database holds back. The platform may refuse writes before the quota does, as
 * on the Free plan, and it ends the instance for that. But deleting and compacting keys need new
 * rows first. So the member releases this space once it knows the limit, and stops other writes.
 */
export class Reserve {
  readonly #sql: Sql;
  readonly #meta: MetaTable;
  #bytes: number;

  constructor(sql: Sql, meta: MetaTable) {
    this.#sql = sql;
    this.#meta = meta;
    this.#bytes = meta.number(SIZE_ROW) ?? 0;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Adds some rows, if the database is large and the reserve is not complete. */
  grow(): void {
    for (let rows = 0; rows < limits.reserveRowsPerStep; rows++) this.#addRow();
  }

  #addRow(): void {
    const sql = this.#sql;
    const before = sql.databaseBytes;
    if (before < limits.reserveFromBytes || this.#bytes >= limits.reserveBytes) return;
    sql.run(`CREATE TABLE IF NOT EXISTS ${TABLE} (at INTEGER PRIMARY KEY, body BLOB NOT NULL)`);
    const body = new Uint8Array(limits.reserveRowBytes);
    sql.run(`INSERT OR REPLACE INTO ${TABLE} VALUES (?, ?)`, this.#bytes, body);
    this.#save(this.#bytes + sql.databaseBytes - before);
  }

  release(): void {
    if (this.#bytes === 0) return;
    this.#sql.run(`DROP TABLE IF EXISTS ${TABLE}`);
    this.#save(0);
  }

  #save(bytes: number): void {
    this.#bytes = bytes;
    this.#meta.set(SIZE_ROW, bytes);
  }
}
