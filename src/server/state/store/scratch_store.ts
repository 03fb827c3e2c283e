import { assert } from '../../../shared/lib/assert.ts';
import { compareBytes, EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { MemoryTableStore } from './memory_store.ts';
import type { KeyRange, Row, TableName, TableStore } from './table_store.ts';
import { type Counted, counted } from './table_store.ts';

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

  getAll(table: TableName, keys: readonly Uint8Array[]): (Uint8Array | null)[] {
    return keys.map((key) => this.get(table, key));
  }

  scan(table: TableName, range: KeyRange, limit: number, reverse = false): Row[] {
    const written = this.#written.scan(table, range, limit, reverse);
    const rows = [...this.#scanBase(table, range, limit, reverse), ...written];
    return rows.sort((a, b) => (reverse ? -1 : 1) * compareBytes(a.key, b.key)).slice(0, limit);
  }

  countFirst(table: TableName, range: KeyRange, limit: number): Counted {
    return counted(this.scan(table, range, limit));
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

  /** At least `limit` rows of the base that are not hidden, or all of them. */
  #scanBase(table: TableName, range: KeyRange, limit: number, reverse: boolean): Row[] {
    const visible: Row[] = [];
    if (this.#cleared.has(table)) return visible;
    for (let rest = range; visible.length < limit; ) {
      const page = this.#base.scan(table, rest, limit + 1, reverse);
      // A range includes its start and not its end, so a forward scan reads one row again.
      const next = page[limit]?.key;
      const taken = reverse ? page : page.slice(0, limit);
      for (const row of taken) if (!this.#isHidden(table, row.key)) visible.push(row);
      if (next === undefined) break;
      rest = reverse ? { start: rest.start, end: next } : { start: next, end: rest.end };
    }
    return visible;
  }
}
