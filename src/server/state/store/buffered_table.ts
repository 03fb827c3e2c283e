import { limits } from '../../../shared/config.ts';
import { assert, must } from '../../../shared/lib/assert.ts';
import { BinaryWriter, MalformedError } from '../../../shared/lib/binary.ts';
import { bytesOfMapKey, mapKey, ownBytes } from '../../../shared/lib/bytes.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { ALL_KEYS, isEmptyRange, isInRange, keyAfter } from '../mvcc/key_range.ts';
import { lowerBound } from './binary_search.ts';
import { Doorkeeper } from './doorkeeper.ts';
import {
  type CacheEntry,
  type CacheLimits,
  GenerationalCache,
  UNCACHED,
} from './generational_cache.ts';
import { ReadAhead } from './read_ahead.ts';
import type { RowCodec } from './row_codec.ts';
import type { KeyRange, Row, TableName, TableStore } from './table_store.ts';
import { ALL_ROWS } from './table_store.ts';
import type { UndoLog } from './undo_log.ts';

export interface TableEntry<T> {
  readonly key: Uint8Array;
  readonly value: T;
}

/** The count of the beginning of a range. */
export interface PartialCount {
  readonly count: number;
  /** Where the rest begins; null if there is none. */
  readonly next: Uint8Array | null;
}

/** A scan starts with few rows, because they may be large, and reads more once they prove small. */
const FIRST_PAGE_ROWS = 16;

/** After so many changes without a scan, it is cheaper to sort all names than to insert each. */
const INSERTIONS_MAX = 1_024;

/** Rows whose values are read together from another table. Their size is known only afterwards. */
const COMPLETED_ROWS = 32;

/**
 * A table of the store, with the changes since the last flush in memory. Reads see both. A flush
 * writes each changed key once, however often it changed.
 */
export class BufferedTable<T> {
  readonly #store: TableStore;
  readonly #table: TableName;
  readonly #codec: RowCodec<T>;
  readonly #undoLog: UndoLog;
  readonly #slots: GenerationalCache<T>;
  /** Null if nothing is cached. */
  readonly #doorkeeper: Doorkeeper | null;
  /** In the order of their first change. */
  #dirty: CacheEntry<T>[] = [];
  /** The names of dirty entries, sorted; null until a scan needs them. */
  #order: string[] | null = null;
  /** Names that were inserted into it since the last scan. */
  #inserted = 0;
  #readAhead: ReadAhead | null = null;
  #bytes = 0;

  /** @param remembered the limits of the cache; null for none */
  constructor(
    store: TableStore,
    table: TableName,
    codec: RowCodec<T>,
    undoLog: UndoLog,
    remembered: CacheLimits | null = null,
  ) {
    this.#store = store;
    this.#table = table;
    this.#codec = codec;
    this.#undoLog = undoLog;
    this.#slots = new GenerationalCache(codec, remembered);
    this.#doorkeeper = remembered === null ? null : new Doorkeeper(remembered.entriesMax);
  }

  get name(): TableName {
    return this.#table;
  }

  /** The approximate size of the rows that the next flush writes. */
  get dirtyBytes(): number {
    return this.#bytes;
  }

  get dirtyCount(): number {
    return this.#dirty.length;
  }

  get(key: Uint8Array, name = mapKey(key)): T | null {
    return (this.#slots.use(name) ?? this.read(key, name)).value;
  }

  /** The cached entry of a key that the caller is about to {@link replace}. */
  cached(name: string): CacheEntry<T> | undefined {
    return this.#slots.find(name);
  }

  /** An entry for a key that is not cached, and whose row in the store has not been read. */
  unloaded(name: string): CacheEntry<T> {
    return newSlot<T>(name, null, true);
  }

  /** Reads the entry from the store. */
  read(key: Uint8Array, name: string): CacheEntry<T> {
    const slot = newSlot(name, this.#codec.find?.(key) ?? this.#readRow(key));
    if (this.#doorkeeper?.knows(key)) this.#slots.cache(slot);
    return slot;
  }

  /** @param before the current result of `get`, which tells whether the store has a row */
  set(key: Uint8Array, value: T | null, before: T | null, name = mapKey(key)): void {
    this.replace(this.#slots.find(name) ?? newSlot(name, before), value);
  }

  /** Sets the value of an entry that was obtained just before, with no other call in between. */
  replace(slot: CacheEntry<T>, value: T | null): void {
    const { dirty: wasDirty } = slot;
    // The store has any other value. A command that replaces many must not keep them all in memory.
    const old = wasDirty ? slot.value : null;
    this.#undoLog.record(() => {
      this.#bytes -= this.#rowBytes(slot);
      slot.value = old;
      if (wasDirty) this.#bytes += this.#rowBytes(slot);
      else this.#forgetChange(slot);
    });
    if (wasDirty) this.#bytes -= this.#rowBytes(slot);
    else this.#makeDirty(slot);
    slot.value = value;
    this.#bytes += this.#rowBytes(slot);
    this.#slots.account(this.#slots.sizeOf(slot));
  }

  /**
   * The values of the range in key order, read in bounded pages. The table must not change
   * meanwhile.
   * @param wanted the approximate number of values that the caller will read
   */
  *scan(range: KeyRange, reverse = false, wanted = Number.POSITIVE_INFINITY): Generator<T> {
    for (const page of this.#pages(range, reverse, wanted)) {
      for (const { value } of page) yield value;
    }
  }

  /** Keys and values of the range. @param wanted see {@link scan} */
  *entries(range: KeyRange, wanted = Number.POSITIVE_INFINITY): Generator<TableEntry<T>> {
    for (const page of this.#pages(range, false, wanted)) yield* page;
  }

  /** The keys of the range, without what another table has of their values. */
  *keys(range: KeyRange, wanted = Number.POSITIVE_INFINITY): Generator<Uint8Array> {
    const pages = this.#pages(range, false, wanted, (page) => page);
    for (const page of pages) for (const { key } of page) yield key;
  }

  /** Yields the keys. If the caller reads their rows, the table reads several at a time. */
  *readingAhead(keys: readonly Uint8Array[]): Generator<Uint8Array> {
    const ahead = new ReadAhead(this.#store, this.#table, keys);
    this.#readAhead = ahead;
    try {
      for (const key of keys) {
        yield key;
        ahead.at++;
      }
    } finally {
      this.#readAhead = null;
    }
  }

  /** The number of entries in the range, of a table with a limit on them. */
  count(range: KeyRange): number {
    return this.countFirst(range, ALL_ROWS).count;
  }

  /** Counts the entries among the first `rowsMax` rows of the range. It does not read them. */
  countFirst(range: KeyRange, rowsMax: number): PartialCount {
    if (isEmptyRange(range)) return { count: 0, next: null };
    let { count, last } = this.#store.countFirst(this.#table, range, rowsMax);
    const behind = last !== null && count === rowsMax ? keyAfter(last) : null;
    const next = behind && isInRange(behind, range) ? behind : null;
    for (const name of this.#dirtyNames({ start: range.start, end: next ?? range.end }, false)) {
      const slot = must(this.#slots.find(name), 'dirty slots are not forgotten');
      count += (slot.value === null ? 0 : 1) - (slot.stored ? 1 : 0);
    }
    return { count, next };
  }

  /** Writes every change: a row for each live key, and a deletion for each removed one. */
  flush(): void {
    if (this.#dirty.length === 0) return;
    assert(this.#undoLog.length === 0, 'flush inside a command');
    const rows: Row[] = [];
    const gone: Uint8Array[] = [];
    // All rows share one buffer: hundreds of small ones would cost more than their contents.
    const writer = new BinaryWriter(this.#bytes);
    // Sorted, so that SQLite changes each page only once.
    this.#dirty.sort(byName);
    for (const slot of this.#dirty) {
      const { name, value, stored } = slot;
      if (value !== null) rows.push(this.#writeRow(writer, name, value));
      else if (stored) gone.push(writeKey(writer, name));
      slot.stored = value !== null;
      slot.dirty = false;
    }
    if (rows.length > 0) this.#store.put(this.#table, rows);
    if (gone.length > 0) this.#store.delete(this.#table, gone);
    this.#forgetChanges();
  }

  /** Drops all rows and changes of a table without a cache. @returns whether it had rows */
  clear(): boolean {
    assert(this.#undoLog.length === 0, 'a table is cleared inside a command');
    const hadRows = this.#store.scan(this.#table, ALL_KEYS, 1).length > 0;
    if (hadRows) this.#store.clear(this.#table);
    this.#forgetChanges();
    return hadRows;
  }

  #forgetChanges(): void {
    this.#slots.flushed();
    this.#dirty = [];
    this.#order = null;
    this.#bytes = 0;
  }

  #rowBytes(slot: CacheEntry<T>): number {
    const { name, value } = slot;
    if (value === null || this.#codec.rowSizeOf === undefined) return this.#slots.sizeOf(slot);
    return name.length + this.#codec.rowSizeOf(value);
  }

  #writeRow(writer: BinaryWriter, name: string, value: T): Row {
    const key = writeKey(writer, name);
    const start = writer.length;
    this.#codec.write(writer, value);
    return { key, value: writer.buffer.subarray(start, writer.length) };
  }

  #readRow(key: Uint8Array): T | null {
    const row = this.#readAhead ? this.#readAhead.get(key) : this.#store.get(this.#table, key);
    if (row === null) return null;
    const [whole = null] = this.#complete([this.#decode(ownBytes(key), row)]);
    return whole;
  }

  #decode(key: Uint8Array, row: Uint8Array): T {
    try {
      return this.#codec.decode(key, row);
    } catch (error) {
      throw new MalformedError(`a row of the table ${this.#table}: ${messageOf(error)}`);
    }
  }

  #complete(values: readonly T[]): readonly T[] {
    return this.#codec.complete?.(values) ?? values;
  }

  #completePage(page: TableEntry<T>[]): TableEntry<T>[] {
    const values = page.map(({ value }) => value);
    const whole = this.#complete(values);
    if (whole === values) return page;
    return page.map(({ key }, i) => ({ key, value: must(whole[i], 'one for each row') }));
  }

  /**
   * Reads the store page by page and merges the changes into it.
   * @param complete reads what another table has of the values
   */
  *#pages(
    range: KeyRange,
    reverse: boolean,
    wanted: number,
    complete = (page: TableEntry<T>[]) => this.#completePage(page),
  ): Generator<TableEntry<T>[]> {
    if (isEmptyRange(range)) return;
    const names = this.#dirtyNames(range, reverse);
    const last = { bytes: 0 };
    let at = 0;
    for (const rows of this.#storedPages(range, reverse, wanted, last)) {
      const page: TableEntry<T>[] = [];
      for (const { key, value } of rows) {
        const rowName = at < names.length ? mapKey(key) : '';
        let name = names[at];
        while (name !== undefined && (reverse ? name > rowName : name < rowName)) {
          this.#pushDirty(page, name);
          name = names[++at];
        }
        if (name === rowName) continue;
        page.push({ key, value: this.#decode(key, value) });
      }
      last.bytes = 0;
      for (let from = 0; from < page.length; from += COMPLETED_ROWS) {
        const whole = complete(page.slice(from, from + COMPLETED_ROWS));
        for (const { value } of whole) last.bytes += this.#codec.sizeOf(value);
        yield whole;
      }
    }
    const rest: TableEntry<T>[] = [];
    for (const name of names.slice(at)) this.#pushDirty(rest, name);
    yield rest;
  }

  #pushDirty(page: TableEntry<T>[], name: string): void {
    const value = this.#slots.find(name)?.value ?? null;
    if (value !== null) page.push({ key: bytesOfMapKey(name), value });
  }

  /**
   * Pages grow while values are small.
   * @param last the caller sets the size of each page in memory before it reads the next one
   */
  *#storedPages(
    range: KeyRange,
    reverse: boolean,
    wanted: number,
    last: { readonly bytes: number },
  ): Generator<Row[]> {
    let { start, end } = range;
    let pageRows = Math.min(FIRST_PAGE_ROWS, limits.scanPageRowsMax, Math.max(1, wanted));
    let left = wanted;
    for (;;) {
      const page = this.#store.scan(this.#table, { start, end }, pageRows, reverse);
      yield page;
      const lastRow = page.at(-1);
      if (lastRow === undefined || page.length < pageRows) return;
      if (reverse) end = lastRow.key;
      else start = keyAfter(lastRow.key);
      const fitting = Math.floor((limits.scanPageBytes * page.length) / Math.max(last.bytes, 1));
      left = Math.max(left - page.length, FIRST_PAGE_ROWS);
      pageRows = Math.max(1, Math.min(pageRows * 4, fitting, left, limits.scanPageRowsMax));
    }
  }

  #dirtyNames({ start, end }: KeyRange, reverse: boolean): string[] {
    if (this.#dirty.length === 0) return [];
    this.#inserted = 0;
    this.#order ??= this.#dirty.map(({ name }) => name).sort((a, b) => (a < b ? -1 : 1));
    const from = lowerBound(this.#order, mapKey(start));
    const to = end === null ? this.#order.length : lowerBound(this.#order, mapKey(end));
    const names = this.#order.slice(from, Math.max(from, to));
    return reverse ? names.reverse() : names;
  }

  #makeDirty(slot: CacheEntry<T>): void {
    slot.dirty = true;
    this.#slots.touch(slot);
    this.#dirty.push(slot);
    if (++this.#inserted > INSERTIONS_MAX) this.#order = null;
    this.#order?.splice(lowerBound(this.#order, slot.name), 0, slot.name);
  }

  /** Removes the last dirty entry: changes are undone in reverse order. */
  #forgetChange(slot: CacheEntry<T>): void {
    assert(this.#dirty.pop() === slot, 'a change is taken back out of order');
    this.#slots.forget(slot);
    this.#order = null;
  }
}

function newSlot<T>(name: string, value: T | null, stored = value !== null): CacheEntry<T> {
  return { name, value, stored, dirty: false, generation: UNCACHED };
}

function writeKey(writer: BinaryWriter, name: string): Uint8Array {
  const start = writer.length;
  writer.mapKey(name);
  return writer.buffer.subarray(start, writer.length);
}

function byName(a: CacheEntry<unknown>, b: CacheEntry<unknown>): number {
  return a.name < b.name ? -1 : 1;
}
