import { limits } from '../../../shared/config.ts';
import { mapKey } from '../../../shared/lib/bytes.ts';
import type { ShortValue, TableName, TableStore } from './table_store.ts';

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
  readonly #list: () => readonly Uint8Array[];
  #keys: readonly Uint8Array[] = [];
  /** The position of each key, by its name. */
  #places: ReadonlyMap<string, number> | null = null;
  /** By position. About a page of them stays, for a caller that passes the keys twice. */
  #rows: ShortValue[] = [];
  #bytes = 0;
  /** The position behind the rows that were read, and how many the next statement reads. */
  #end = 0;
  #count: number;

  /** @param count of the first statement. The later ones grow. */
  constructor(store: TableStore, table: TableName, list: () => readonly Uint8Array[], count = 1) {
    this.#store = store;
    this.#table = table;
    this.#list = list;
    this.#count = count;
  }

  /** The row of a key of the list, or of any other. The table must not have been flushed since. */
  get(key: Uint8Array, name: string): Uint8Array | null {
    if (this.#places === null) {
      this.#keys = this.#list();
      this.#places = new Map(this.#keys.map((each, at) => [mapKey(each), at]));
    }
    const at = this.#places.get(name);
    if (at !== undefined && at >= this.#end) this.#readFrom(at);
    const row = at === undefined ? undefined : this.#rows[at];
    return row === undefined ? this.#store.get(this.#table, key) : row;
  }

  #readFrom(at: number): void {
    if (this.#bytes > limits.scanPageBytes / 2) [this.#rows, this.#bytes] = [[], 0];
    const keys = this.#keys.slice(at, at + this.#count);
    const bytesMax = keys.length > 1 ? readAheadBytes() : undefined;
    this.#end = at;
    for (const row of this.#store.getAll(this.#table, keys, bytesMax)) {
      this.#rows[this.#end++] = row;
      this.#bytes += row?.length ?? 0;
    }
    this.#count = Math.min(2 * this.#count + 1, READ_AHEAD_ROWS);
  }
}
