import { limits } from '../../../shared/config.ts';
import { assert, must } from '../../../shared/lib/assert.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { EMPTY_BYTES, mapKey } from '../../../shared/lib/bytes.ts';
import { Cache } from '../../../shared/lib/lru_cache.ts';
import type { GuardedStore } from '../store/guarded_store.ts';
import { ALL_ROWS, type Row } from '../store/table_store.ts';
import { HistoryRow } from './history_row.ts';
import type { HistoryVersion } from './history_version.ts';
import { keyAfter } from './key_range.ts';
import {
  compareRevisions,
  type HistoryRecord,
  type KeyVersion,
  type Revision,
  revisionOf,
} from './key_version.ts';
import type { LargeValues } from './large_values.ts';
import {
  decodeRecord,
  encodeRecord,
  historyKey,
  isKeyRecord,
  recordBytesMax,
} from './version_codec.ts';

/** The records of a row, in order, as views of the row. */
export function recordsOf(row: Uint8Array): HistoryRecord[] {
  const reader = new BinaryReader(row);
  const records: HistoryRecord[] = [];
  while (!reader.done) {
    records.push({ revision: reader.varint(), sub: reader.varint(), body: reader.bytes() });
  }
  return records;
}

const FIRST_ROW_BYTES = 4_096;

/** A row with the revisions of its records, so that a single record can be decoded. */
class IndexedRow {
  readonly #row: Uint8Array;
  readonly #places: Revision[] = [];
  readonly #offsets: number[] = [];

  constructor(row: Uint8Array) {
    this.#row = row;
    const reader = new BinaryReader(row);
    while (!reader.done) {
      this.#offsets.push(reader.offset);
      this.#places.push({ revision: reader.varint(), sub: reader.varint() });
      reader.skip();
    }
  }

  get length(): number {
    return this.#places.length;
  }

  get bytes(): number {
    return this.#row.length + 64 * this.#places.length;
  }

  spans(place: Revision): boolean {
    const first = this.#places[0];
    const last = this.#places.at(-1);
    if (first === undefined || last === undefined) return false;
    return compareRevisions(first, place) <= 0 && compareRevisions(last, place) >= 0;
  }

  find(place: Revision): KeyVersion | null {
    const at = indexOf(this.#places, place, (one) => one);
    const offset = at < 0 ? undefined : this.#offsets[at];
    if (offset === undefined) return null;
    const reader = new BinaryReader(this.#row, offset);
    return decodeRecord({ revision: reader.varint(), sub: reader.varint(), body: reader.bytes() });
  }
}

/** Packs adjacent records into rows of about `limits.historyRowBytes`; a large one gets its own. */
export function packRows(records: readonly HistoryRecord[]): Row[] {
  const rows: Row[] = [];
  let first: HistoryRecord | null = null;
  let writer = new BinaryWriter();
  const close = () => {
    if (first === null) return;
    assert(writer.length <= limits.rowBytesMax, `history row of ${writer.length} bytes`);
    rows.push({ key: historyKey(first), value: writer.finish() });
  };
  let left = 0;
  for (const { body } of records) left += body.length + 24;
  for (const record of records) {
    if (first === null || writer.length + record.body.length > limits.historyRowBytes) {
      close();
      first = record;
      const room = Math.max(limits.historyRowBytes, record.body.length + 24);
      writer = new BinaryWriter(Math.min(left, room));
    }
    left -= record.body.length + 24;
    writer.varint(record.revision).varint(record.sub).bytes(record.body);
  }
  close();
  return rows;
}

/**
 * All versions of all keys in the order of revisions, until they are compacted. Unflushed versions
 * are in memory; the others are packed, many in a row.
 */
export class History {
  readonly #store: GuardedStore;
  readonly #values: LargeValues;
  #pending: HistoryVersion[] = [];
  #pendingBytes = 0;
  /** The pending versions of the table value, with the start of their records in history. */
  #apart: { readonly version: HistoryVersion; readonly start: number }[] = [];
  /** How many of them are in the table already. */
  #apartWritten = 0;
  /** The bytes of the others. */
  #apartBytes = 0;
  /** The rows that hold them. The last one keeps filling across flushes while it is small. */
  #rows: HistoryRow[] = [];
  /** The size of the next row. The first one is small, because most instances write little. */
  #rowBytes = Math.min(FIRST_ROW_BYTES, limits.historyRowBytes);
  readonly #cache: Cache<IndexedRow>;
  /** The row of the last lookup, which a small cache may be unable to hold. */
  #lastRow: IndexedRow | null = null;
  /** The rows that {@link at} has read from the store. */
  rowsLookedUp = 0;

  constructor(store: GuardedStore, values: LargeValues, cacheBytesMax: number) {
    this.#store = store;
    this.#values = values;
    this.#cache = new Cache(limits.historyCacheRowsMax, cacheBytesMax);
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** Returns the stored version. */
  append(draft: KeyVersion): HistoryVersion {
    const version = draft.isApart ? this.#appendApart(draft) : this.#rowFor(draft).add(draft);
    this.#pending.push(version);
    this.#pendingBytes += memoryOf(version);
    return version;
  }

  #appendApart(draft: KeyVersion): HistoryVersion {
    const version = new HistoryRow(draft, recordBytesMax(draft.payloadBytes), 0).add(draft);
    this.#apart.push({ version, start: this.#rowFor(draft).addKey(draft) });
    this.#apartBytes += version.bodyBytes;
    return version;
  }

  /** The row that the record of the version goes to. */
  #rowFor(draft: KeyVersion): HistoryRow {
    const { key, payloadBytes, isApart } = draft;
    const bytes = recordBytesMax(isApart ? key.length : payloadBytes);
    const last = this.#rows.at(-1);
    if (last?.fits(bytes)) return last;
    const row = new HistoryRow(draft, bytes, this.#rowBytes);
    this.#rowBytes = limits.historyRowBytes;
    this.#rows.push(row);
    return row;
  }

  /** Removes the newest `count` versions, because their command has failed. */
  truncate(count: number): void {
    for (let left = count; left > 0; left--) {
      const version = must(this.#pending.pop(), 'a version to take back');
      this.#pendingBytes -= memoryOf(version);
      const row = must(this.#rows.at(-1), 'the row that it is in');
      const { start } = version.isApart ? must(this.#apart.pop(), 'its record') : version;
      if (version.isApart) this.#apartBytes -= version.bodyBytes;
      row.rewind(start);
      if (row.length === 0) this.#rows.pop();
    }
  }

  /** The version at exactly this revision, or null if it was compacted. */
  at(place: Revision): KeyVersion | null {
    const first = this.#pending[0];
    if (first === undefined || compareRevisions(revisionOf(first), place) > 0) {
      if (!this.#lastRow?.spans(place)) this.#lastRow = this.#rowOf(place);
      const version = this.#lastRow?.find(place) ?? null;
      if (version?.isApart) this.rowsLookedUp++;
      return version && this.#values.readOne(version);
    }
    return this.#pending[indexOf(this.#pending, place, revisionOf)] ?? null;
  }

  /** The complete version of a record. */
  versionOf(record: HistoryRecord): KeyVersion {
    return this.#values.readOne(decodeRecord(record));
  }

  /** The record with everything that the table value has of it. */
  complete(record: HistoryRecord): HistoryRecord {
    return isKeyRecord(record) ? encodeRecord(this.versionOf(record)) : record;
  }

  /** Versions from the given place on, in order. Do not flush or compact while reading. */
  *from(revision: number, sub = 0): Generator<HistoryRecord> {
    for (const records of this.rowsFrom(revision, sub)) yield* records;
    for (const version of this.#pending) {
      if ((version.modRevision - revision || version.sub - sub) >= 0) yield version.record;
    }
  }

  /** The flushed ones of these versions, row by row. */
  *rowsFrom(revision: number, sub = 0): Generator<HistoryRecord[], undefined> {
    const place = { revision, sub };
    const rowFrom = (start: Uint8Array) => this.#store.scan('history', { start, end: null }, 1)[0];
    let row = this.#scanBack(place) ?? rowFrom(EMPTY_BYTES);
    while (row !== undefined) {
      yield recordsOf(row.value).filter((record) => compareRevisions(record, place) >= 0);
      row = rowFrom(keyAfter(row.key));
    }
  }

  /**
   * Versions back from the given one, newest first. Each comes once, even if a flush or a
   * compaction meanwhile moves it into a row that is still to be read.
   */
  *backFrom(place: Revision): Generator<HistoryRecord> {
    let end: Revision = { revision: place.revision, sub: place.sub + 1 };
    for (const version of this.#pending.toReversed()) {
      if (compareRevisions(revisionOf(version), end) >= 0) continue;
      end = revisionOf(version);
      yield version.record;
    }
    let row = this.#scanBack(compareRevisions(end, place) < 0 ? end : place);
    while (row !== undefined) {
      for (const record of recordsOf(row.value).reverse()) {
        if (compareRevisions(record, end) >= 0) continue;
        end = record;
        yield record;
      }
      row = this.#store.scan('history', { start: EMPTY_BYTES, end: row.key }, 1, true)[0];
    }
  }

  /**
   * Writes large versions to the table value once there are enough of them. Until the flush, no
   * other row refers to them: after a crash, the member applies their commands again, and writes
   * the same rows.
   */
  writeLargeValues(bytesMin: number = limits.largeValuesWriteBytes): void {
    if (this.#apartBytes < bytesMin) return;
    this.#values.put(this.#apart.slice(this.#apartWritten).map(valueRow));
    this.#apartWritten = this.#apart.length;
    this.#apartBytes = 0;
  }

  /** Writes the pending rows. The first one may extend the newest row in the store. */
  flush(): void {
    if (this.#pending.length === 0) return;
    const rows = this.#rows.map(({ row }) => row);
    // The store may have an older version of the first row.
    this.#cache.delete(mapKey(must(rows[0], 'what is pending is in a row').key));
    this.#store.put('history', rows);
    this.writeLargeValues(0);
    this.#apart = [];
    this.#apartWritten = 0;
    const last = must(this.#rows.at(-1), 'what is pending is in a row');
    this.#rows = last.length < limits.historyRowBytes / 4 ? [last] : [];
    this.#pending = [];
    this.#pendingBytes = 0;
  }

  /** About the size of a large deletion at the revision, which must be flushed. */
  deletionBytes(revision: number): number {
    const start = historyKey({ revision, sub: 1 });
    const range = { start, end: historyKey({ revision: revision + 1, sub: 0 }) };
    const [row] = this.#store.scan('history', range, 1);
    if (!row || !recordsOf(row.value).every((record) => decodeRecord(record).deleted)) return 0;
    const { count } = this.#store.countFirst('history', range, ALL_ROWS);
    return count * Math.max(row.value.length, limits.historyRowBytes);
  }

  /** Compaction has rewritten rows; nothing is pending. */
  forget(): void {
    assert(this.#pending.length === 0, 'rows are forgotten before they are written');
    this.#cache.clear();
    this.#lastRow = null;
    this.#rows = [];
  }

  #rowOf(place: Revision): IndexedRow | null {
    for (const [name, row] of this.#cache) {
      if (row.spans(place)) return must(this.#cache.get(name), 'cached');
    }
    this.rowsLookedUp++;
    const found = this.#scanBack(place);
    if (found === undefined) return null;
    const row = new IndexedRow(found.value);
    this.#store.budget.chargeObjects(row.length / 4);
    this.#cache.set(mapKey(found.key), row, row.bytes);
    return row;
  }

  /** The last row that starts at or before the revision. */
  #scanBack(place: Revision): Row | undefined {
    const end = keyAfter(historyKey(place));
    return this.#store.scan('history', { start: EMPTY_BYTES, end }, 1, true)[0];
  }
}

function valueRow({ version }: { readonly version: HistoryVersion }): Row {
  return { key: historyKey(revisionOf(version)), value: version.contentAndPrevious };
}

function memoryOf({ bodyBytes }: HistoryVersion): number {
  return 64 + bodyBytes;
}

/** The index of the revision in a sorted list, or -1. */
function indexOf<T>(
  list: readonly T[],
  place: Revision,
  placeOfItem: (item: T) => Revision,
): number {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const found = placeOfItem(must(list[middle], 'in the list'));
    const order = compareRevisions(found, place);
    if (order === 0) return middle;
    if (order < 0) low = middle + 1;
    else high = middle;
  }
  return -1;
}
