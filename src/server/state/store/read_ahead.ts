import { limits } from '../../../shared/config.ts';
import type { TableName, TableStore } from './table_store.ts';

/** As many rows as one statement reads. */
export const READ_AHEAD_ROWS = 64;

/** A longer row is read alone, in its turn. So the rows of one statement fit in a page. */
export function readAheadBytes(): number {
  return limits.scanPageBytes / READ_AHEAD_ROWS;
}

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
  /** Longer rows are missing among them. */
  #bytesMax: number | undefined;

  constructor(store: TableStore, table: TableName, keys: readonly Uint8Array[]) {
    this.#store = store;
    this.#table = table;
    this.#keys = keys;
  }

  /** The row of the current key, or of any other. */
  get(key: Uint8Array): Uint8Array | null {
    if (key !== this.#keys[this.at]) return this.#store.get(this.#table, key);
    if (this.at >= this.#from + this.#rows.length) {
      const count = Math.min(2 * this.#rows.length + 1, READ_AHEAD_ROWS);
      const keys = this.#keys.slice(this.at, this.at + count);
      this.#bytesMax = count > 1 ? readAheadBytes() : undefined;
      this.#rows = this.#store.getAll(this.#table, keys, this.#bytesMax);
      this.#from = this.at;
    }
    const row = this.#rows[this.at - this.#from] ?? null;
    return row === null && this.#bytesMax ? this.#store.get(this.#table, key) : row;
  }
}
