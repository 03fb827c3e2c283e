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
  /** How to take back the changes of the current transaction, in their order. */
  #undo: (() => void)[] | null = null;

  constructor(nowMs: () => number = Date.now) {
    this.nowMs = nowMs;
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
    return cursorOf(statement(this, bindings));
  }

  /** Runs the function as a transaction, which may be part of another one. */
  transaction<T>(body: () => T): T {
    const outer = this.#undo;
    const undo: (() => void)[] = [];
    const rollBack = (): void => {
      for (const each of undo.reverse()) each();
    };
    this.#undo = undo;
    try {
      const result = body();
      outer?.push(rollBack);
      return result;
    } catch (error) {
      rollBack();
      throw error;
    } finally {
      this.#undo = outer;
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
    this.#undo?.push(() => this.#replace(name, old));
  }

  write(table: SqlTable, key: Key, value: SqlValue | undefined): void {
    const old = table.get(key);
    table.set(key, value);
    this.#undo?.push(() => table.set(key, old));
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
