/** A value that SQLite in a Durable Object takes or returns. Integers are doubles, not BigInts. */
export type SqlValue = ArrayBuffer | Uint8Array | string | number | null;

/** The counters that the platform bills by. */
export interface SqlCounters {
  rowsRead: number;
  rowsWritten: number;
}

/** The part of `ctx.storage.sql` that the member uses, so that tests can bring another SQLite. */
export interface SqlBackend {
  exec(query: string, ...bindings: SqlValue[]): SqlCursor;
  readonly databaseSize: number;
}

export interface SqlCursor {
  raw(): Iterable<SqlValue[]>;
  /** Rows as objects, by column name. */
  toArray(): Record<string, SqlValue>[];
  readonly rowsRead: number;
  readonly rowsWritten: number;
}

/**
 * SQL with its costs counted. Queries must be few and constant, because the platform caches
 * statements by their text. Results are complete lists, because an open cursor sees later writes.
 */
export class Sql {
  readonly #backend: SqlBackend;
  readonly counters: SqlCounters = { rowsRead: 0, rowsWritten: 0 };
  #hasFailed = false;
  /** The results by statement, during {@link sharingReads}. */
  #shared: Map<string, SqlValue[][]> | null = null;

  constructor(backend: SqlBackend) {
    this.#backend = backend;
  }

  /**
   * Runs a statement without a result. Use `rows` for one with a result: it would keep a cursor
   * open, and with it the table.
   */
  run(query: string, ...bindings: SqlValue[]): void {
    this.#count(this.#exec(query, bindings));
  }

  rows(query: string, ...bindings: SqlValue[]): SqlValue[][] {
    const key = this.#shared ? JSON.stringify([query, bindings.map(keyOf)]) : '';
    const known = this.#shared?.get(key);
    if (known) return known;
    const cursor = this.#exec(query, bindings);
    const rows = [...cursor.raw()];
    this.#count(cursor);
    this.#shared?.set(key, rows);
    return rows;
  }

  /**
   * The first row, or null; its columns need distinct names. A single call, because an iterator
   * would cross into the platform and back three times, which costs as much as finding the row.
   */
  row(query: string, ...bindings: SqlValue[]): SqlValue[] | null {
    if (this.#shared) return this.rows(query, ...bindings)[0] ?? null;
    const cursor = this.#exec(query, bindings);
    const [first] = cursor.toArray();
    this.#count(cursor);
    return first === undefined ? null : Object.values(first);
  }

  /**
   * Runs synchronous work whose parts read the same few rows, as the checks of a start do. Until
   * the first write, each query reaches the database once.
   */
  sharingReads<T>(work: () => T): T {
    this.#shared = new Map();
    try {
      return work();
    } finally {
      this.#shared = null;
    }
  }

  /** Whether the storage has refused a statement of this instance. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  #exec(query: string, bindings: readonly SqlValue[]): SqlCursor {
    if (this.#shared && !query.startsWith('SELECT')) this.#shared = null;
    try {
      return this.#backend.exec(query, ...bindings);
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    }
  }

  #count({ rowsRead, rowsWritten }: SqlCursor): void {
    this.counters.rowsRead += rowsRead;
    this.counters.rowsWritten += rowsWritten;
  }

  get databaseBytes(): number {
    return this.#backend.databaseSize;
  }
}

function keyOf(value: SqlValue): unknown {
  return value !== null && typeof value === 'object' ? [...blobOf(value)] : value;
}

/** The names of the tables that begin with the prefix. */
export function tableNames(sql: Sql, prefix: string): string[] {
  const rows = sql.rows("SELECT name FROM sqlite_master WHERE type = 'table'");
  return rows.map(([name]) => String(name)).filter((name) => name.startsWith(prefix));
}

/** The bytes of a BLOB in a result. */
export function blobOf(value: SqlValue | undefined): Uint8Array {
  return value instanceof Uint8Array ? value : new Uint8Array(value as ArrayBuffer);
}
