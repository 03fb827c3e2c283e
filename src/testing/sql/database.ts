import type { SqlBackend, SqlCursor, SqlValue } from '../../server/storage/sql.ts';
import type { Key, SqlTable } from './sql_table.ts';
import { compile, type Result, type Statement, type Tables } from './statements.ts';

/**
 * The SQLite database of a Durable Object, in memory. It knows the statements of the member's
 * storage, and rejects any other.
 */
export class Database implements SqlBackend, Tables {
  readonly nowMs: () => number;
  readonly #tables = new Map<string, SqlTable>();
  readonly #statements = new Map<string, Statement>();
  /** The size beyond which a write fails with SQLITE_FULL. */
  bytesMax = Number.POSITIVE_INFINITY;
  /** How many events have failed at that size. */
  failures = 0;
  /** How to take back the changes of the transactions, or with a limit of the event, in order. */
  readonly #undo: (() => void)[] = [];
  #openTransactions = 0;
  readonly #onFailure: () => void;

  /** @param onFailure ends the instance whose event the database has rolled back */
  constructor(nowMs: () => number = Date.now, onFailure = () => {}) {
    this.nowMs = nowMs;
    this.#onFailure = onFailure;
  }

  get databaseSize(): number {
    let bytes = 0;
    for (const table of this.#tables.values()) bytes += table.bytes;
    return bytes;
  }

  exec(query: string, ...bindings: SqlValue[]): SqlCursor {
    let statement = this.#statements.get(query);
    if (statement === undefined) {
      statement = compile(query);
      this.#statements.set(query, statement);
    }
    const { length } = this.#undo;
    const result = statement(this, bindings);
    if (this.#undo.length === length || this.databaseSize <= this.bytesMax) return cursorOf(result);
    // SQLite has no journal by which to take back a statement of one row alone.
    if (this.#openTransactions === 0 || result.rowsWritten === 1) this.fail();
    throw new Error('database or disk is full: SQLITE_FULL');
  }

  /** Rolls the event back, and ends its instance. */
  fail(): void {
    this.#rollBack(0);
    this.failures++;
    this.#onFailure();
  }

  /** Runs the function as a transaction, which may be part of another one. */
  transaction<T>(body: () => T): T {
    const { length } = this.#undo;
    this.#openTransactions++;
    try {
      return body();
    } catch (error) {
      this.#rollBack(length);
      throw error;
    } finally {
      this.#openTransactions--;
    }
  }

  /** Deletes everything. */
  clear(): void {
    for (const name of this.tableNames()) this.setTable(name, undefined);
  }

  tableNames(): string[] {
    return [...this.#tables.keys()];
  }

  has(name: string): boolean {
    return this.#tables.has(name);
  }

  table(name: string): SqlTable {
    const table = this.#tables.get(name);
    if (table === undefined) throw new Error(`no such table: ${name}: SQLITE_ERROR`);
    return table;
  }

  setTable(name: string, table: SqlTable | undefined): void {
    const old = this.#tables.get(name);
    this.#replace(name, table);
    this.#record(() => this.#replace(name, old));
  }

  write(table: SqlTable, key: Key, value: SqlValue | undefined): void {
    const old = table.get(key);
    table.set(key, value);
    this.#record(() => table.set(key, old));
  }

  #record(undo: () => void): void {
    if (this.#openTransactions === 0 && this.bytesMax === Number.POSITIVE_INFINITY) return;
    if (this.#undo.push(undo) === 1) void Promise.resolve().then(() => this.#undo.splice(0));
  }

  #rollBack(length: number): void {
    for (const undo of this.#undo.splice(length).reverse()) undo();
  }

  #replace(name: string, table: SqlTable | undefined): void {
    if (table === undefined) this.#tables.delete(name);
    else this.#tables.set(name, table);
  }
}

function cursorOf({ columns, rows, rowsRead, rowsWritten }: Result): SqlCursor {
  return {
    raw: () => rows,
    toArray: () =>
      rows.map((row) => Object.fromEntries(columns.map((name, i) => [name, row[i] ?? null]))),
    rowsRead,
    rowsWritten,
  };
}
