import type { SqlValue } from '../../server/storage/sql.ts';
import { bytesOfMapKey, mapKey } from '../../shared/lib/bytes.ts';
import { localBytes, overflowBytes, PAGE_BYTES } from '../../shared/lib/sqlite_pages.ts';

/** A key in the form that JavaScript compares in SQLite's order: BLOBs are strings of bytes. */
export type Key = string | number;

/** A table of two columns: its primary key and a value. */
export class SqlTable {
  readonly keyColumn: string;
  readonly valueColumn: string;
  readonly #isBlob: boolean;
  readonly #values = new Map<Key, SqlValue>();
  /** The keys in order. The tables of tests are small, so an insertion by splice is cheap. */
  readonly #keys: Key[] = [];
  #bytes = PAGE_BYTES;

  constructor(keyColumn: string, keyType: string, valueColumn: string) {
    this.keyColumn = keyColumn;
    this.valueColumn = valueColumn;
    this.#isBlob = keyType === 'BLOB';
  }

  get bytes(): number {
    return this.#bytes;
  }

  keyOf(value: SqlValue | undefined): Key {
    if (this.#isBlob && value !== null && typeof value === 'object') return mapKey(viewOf(value));
    if (!this.#isBlob && (typeof value === 'string' || typeof value === 'number')) return value;
    throw new Error(`datatype mismatch in ${this.keyColumn}: SQLITE_MISMATCH`);
  }

  get(key: Key): SqlValue | undefined {
    return this.#values.get(key);
  }

  /** @param value undefined deletes the row */
  set(key: Key, value: SqlValue | undefined): void {
    const old = this.#values.get(key);
    if (old !== undefined) this.#bytes -= rowBytes(key, old);
    if (value !== undefined) {
      if (old === undefined) this.#keys.splice(this.#position(key), 0, key);
      this.#values.set(key, value);
      this.#bytes += rowBytes(key, value);
    } else if (old !== undefined) {
      this.#keys.splice(this.#position(key), 1);
      this.#values.delete(key);
    }
  }

  /** The keys from `start` on, up to `end` or up to and including `last`; undefined is no bound. */
  keys(bounds: { readonly start?: Key; readonly end?: Key; readonly last?: Key }): Key[] {
    const { start, end, last } = bounds;
    const from = start === undefined ? 0 : this.#position(start);
    if (end !== undefined) return this.#keys.slice(from, this.#position(end));
    if (last === undefined) return this.#keys.slice(from);
    const to = this.#position(last);
    return this.#keys.slice(from, this.#keys[to] === last ? to + 1 : to);
  }

  /** A column of a row, as a copy: a database shares no memory with its user. */
  column(name: string, key: Key): SqlValue {
    if (name === this.valueColumn) return copyOf(this.#values.get(key) ?? null);
    if (name !== this.keyColumn) throw new Error(`no such column: ${name}: SQLITE_ERROR`);
    return typeof key === 'string' && this.#isBlob ? copyOf(bytesOfMapKey(key)) : key;
  }

  /** The position of the key, or where to insert it. */
  #position(key: Key): number {
    let low = 0;
    let high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#keys[middle] as Key) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** A copy of a value. Bytes become an ArrayBuffer, as on the platform. */
export function copyOf(value: SqlValue): SqlValue {
  return value === null || typeof value !== 'object' ? value : new Uint8Array(viewOf(value)).buffer;
}

/**
 * About what SQLite takes for the row. A member subtracts its log from the size of the database by
 * SQLite's rules, and would count any excess here against its quota.
 */
function rowBytes(key: Key, value: SqlValue): number {
  const length = lengthOf(key) + lengthOf(value) + 12;
  const local = localBytes(length);
  return (local < PAGE_BYTES / 2 ? local : PAGE_BYTES) + overflowBytes(length);
}

/** The length of text or bytes; numbers count as eight bytes. */
export function lengthOf(value: SqlValue): number {
  if (value === null) return 0;
  if (typeof value === 'object') return value.byteLength;
  return typeof value === 'string' ? value.length : 8;
}

function viewOf(value: ArrayBuffer | Uint8Array): Uint8Array {
  return ArrayBuffer.isView(value) ? value : new Uint8Array(value);
}
