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
    if (!this.#isNeeded) return;
    const bytes = this.#bytes + limits.reserveRowsPerStep * limits.reserveRowBytes;
    while (this.#bytes < Math.min(bytes, limits.reserveBytes)) this.add();
  }

  add(bytes: number = limits.reserveRowBytes): void {
    const sql = this.#sql;
    const before = sql.databaseBytes;
    sql.run(`CREATE TABLE IF NOT EXISTS ${TABLE} (at INTEGER PRIMARY KEY, body BLOB NOT NULL)`);
    this.#write(this.#bytes, bytes);
    // Small steps count without their overhead, so that they need all the room of a usual one.
    const grownBytes = bytes < limits.reserveRowBytes ? 0 : sql.databaseBytes - before;
    this.#save(this.#bytes + Math.max(bytes, grownBytes));
  }

  /** Writes as much as the first {@link add}, which had these bytes, without growing. */
  rewrite(bytes: number): void {
    // To replace a row, SQLite takes new pages before it frees the old ones.
    this.#sql.run(`DELETE FROM ${TABLE} WHERE at <= ?`, 1);
    this.#write(0, bytes);
  }

  /** Returns to the usual size after a probe. */
  trim(): void {
    if (!this.#isNeeded) return this.release();
    const before = this.#sql.databaseBytes;
    this.#sql.run(`DELETE FROM ${TABLE} WHERE at >= ?`, limits.reserveBytes);
    this.#save(this.#bytes + this.#sql.databaseBytes - before);
  }

  release(): void {
    if (this.#bytes === 0) return;
    this.#sql.run(`DROP TABLE IF EXISTS ${TABLE}`);
    this.#save(0);
  }

  get #isNeeded(): boolean {
    return this.#sql.databaseBytes - this.#bytes >= limits.reserveFromBytes;
  }

  /** With two rows, SQLite keeps a statement journal, and a refusal need not end the instance. */
  #write(at: number, bytes: number): void {
    const body = new Uint8Array(Math.floor(bytes / 2));
    this.#sql.run(`INSERT OR REPLACE INTO ${TABLE} VALUES (?, ?), (?, ?)`, at, body, at + 1, body);
  }

  #save(bytes: number): void {
    this.#bytes = bytes;
    this.#meta.set(SIZE_ROW, bytes);
  }
}
