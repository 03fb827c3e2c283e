import { limits } from '../../../shared/config.ts';
import type { TableName, TableStore } from './table_store.ts';

/** As many rows as one statement reads. */
const ROWS_MAX = 64;

/**
 * Reads the rows of a list of keys several at a time, while its caller handles one key after the
 * other: a statement costs more than a small row. It reads nothing until the caller needs a row.
 */
export class ReadAhead {
  readonly #store: TableStore;
  readonly #table: TableName;
  readonly #keys: readonly Uint8Array[];
  /** The position of the key that the caller handles. */
  at = 0;
  /** The rows of the keys from that position on. */
  #from = 0;
  #rows: readonly (Uint8Array | null)[] = [];

  constructor(store: TableStore, table: TableName, keys: readonly Uint8Array[]) {
    this.#store = store;
    this.#table = table;
    this.#keys = keys;
  }

  /** The row of the current key, or of any other. */
  get(key: Uint8Array): Uint8Array | null {
    if (key !== this.#keys[this.at]) return this.#store.get(this.#table, key);
    if (this.at >= this.#from + this.#rows.length) {
      // Rows may be large, so it reads more only after they have proved small.
      const bytes = this.#rows.reduce((sum, row) => sum + (row?.length ?? 0), 0);
      const count = 2 * bytes > limits.scanPageBytes ? 1 : 2 * this.#rows.length + 1;
      const keys = this.#keys.slice(this.at, this.at + Math.min(count, ROWS_MAX));
      this.#rows = this.#store.getAll(this.#table, keys);
      this.#from = this.at;
    }
    return this.#rows[this.at - this.#from] ?? null;
  }
}
