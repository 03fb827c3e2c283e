import { assert } from '../../../shared/lib/assert.ts';
import { compareBytes, EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { MemoryTableStore } from './memory_store.ts';
import { RowCursor } from './row_cursor.ts';
import type {
  Counted,
  Ends,
  KeyRange,
  Row,
  ShortValue,
  TableName,
  TableStore,
} from './table_store.ts';
import { endsOf, firstRows, within } from './table_store.ts';

/** An entry of a map, with a string and a buffer. */
const ROW_BYTES = 250;

/**
 * Reads the rows of another store, and keeps all changes in memory. The other store must not change
 * meanwhile.
 */
export class ScratchStore implements TableStore {
  /** At least the memory of the changes. */
  bytes = 0;
  readonly #base: TableStore;
  readonly #written = new MemoryTableStore();
  /** The keys of the base whose rows are replaced or deleted. */
  readonly #hidden = new MemoryTableStore();
  readonly #cleared = new Set<TableName>();

  constructor(base: TableStore) {
    this.#base = base;
  }

  get(table: TableName, key: Uint8Array): Uint8Array | null {
    const written = this.#written.get(table, key);
    return written ?? (this.#isHidden(table, key) ? null : this.#base.get(table, key));
  }

  getAll(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): ShortValue[] {
    return keys.map((key) => within(this.get(table, key), bytesMax));
  }

  getEnds(table: TableName, keys: readonly Uint8Array[], bytesMax?: number): (Ends | null)[] {
    return this.getAll(table, keys, bytesMax).map(endsOf);
  }

  scan(
    table: TableName,
    range: KeyRange,
    limit: number,
    reverse = false,
    bytesMax?: number,
  ): Row[] {
    const written = this.#written.scan(table, range, limit, reverse, bytesMax);
    const rows = [...this.#scanBase(table, range, limit, reverse, bytesMax), ...written];
    rows.sort((a, b) => (reverse ? -1 : 1) * compareBytes(a.key, b.key));
    return firstRows(rows.slice(0, limit), bytesMax);
  }

  countFirst(table: TableName, range: KeyRange, limit: number): Counted {
    const rows = new RowCursor(this, table, range, false, limit);
    let [count, last] = [0, null as Uint8Array | null];
    for (; count < limit && rows.peek() !== undefined; count++) last = rows.take().key;
    return { count, last };
  }

  put(table: TableName, rows: readonly Row[]): void {
    for (const { key } of rows) this.#hide(table, key);
    for (const { value } of rows) this.bytes += value.length;
    this.#written.put(table, rows);
  }

  delete(table: TableName, keys: readonly Uint8Array[]): void {
    for (const key of keys) this.#hide(table, key);
    this.#written.delete(table, keys);
  }

  clear(table: TableName): void {
    this.#cleared.add(table);
    this.#written.clear(table);
  }

  sizeBytes(): number {
    return this.#base.sizeBytes();
  }

  roomBytes(): number {
    return Number.POSITIVE_INFINITY;
  }

  stagePut(): void {
    this.stageClear();
  }

  stageInstall(): void {
    this.stageClear();
  }

  stageClear(): void {
    assert(false, 'a scratch store receives no snapshot');
  }

  #isHidden(table: TableName, key: Uint8Array): boolean {
    return this.#cleared.has(table) || this.#hidden.get(table, key) !== null;
  }

  #hide(table: TableName, key: Uint8Array): void {
    this.bytes += ROW_BYTES + key.length;
    if (this.#base.get(table, key) !== null) this.#hidden.put(table, [{ key, value: EMPTY_BYTES }]);
  }

  /** The first rows of the base that are not hidden. */
  #scanBase(
    table: TableName,
    range: KeyRange,
    limit: number,
    reverse: boolean,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Row[] {
    const visible: Row[] = [];
    if (this.#cleared.has(table)) return visible;
    const rows = new RowCursor(this.#base, table, range, reverse, limit);
    for (let bytes = 0; visible.length < limit && bytes < bytesMax && rows.peek(); ) {
      const row = rows.take();
      if (this.#isHidden(table, row.key)) continue;
      visible.push(row);
      bytes += row.key.length + row.value.length;
    }
    return visible;
  }
}
