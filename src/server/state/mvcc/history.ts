import { limits } from '../../../shared/config.ts';
import { assert, must } from '../../../shared/lib/assert.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { GuardedStore } from '../store/guarded_store.ts';
import { ALL_ROWS, type Row } from '../store/table_store.ts';
import { HistoryRow } from './history_row.ts';
import type { HistoryVersion } from './history_version.ts';
import { keyAfter } from './key_range.ts';
import {
  compareRevisions,
  firstFrom,
  type HistoryRecord,
  type KeyVersion,
  type Need,
  type Revision,
  revisionOf,
} from './key_version.ts';
import type { LargeValues } from './large_values.ts';
import { type Foresight, replacedBy } from './past/foresight.ts';
import { HistoryCache } from './past/history_cache.ts';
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
  readonly #cache: HistoryCache;
  /** The rows that {@link at} has read from the store. */
  rowsLookedUp = 0;

  constructor(store: GuardedStore, values: LargeValues, cacheBytesMax: number) {
    this.#store = store;
    this.#values = values;
    this.#cache = new HistoryCache(store.budget, cacheBytesMax);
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

  /** The version of the key at exactly this place, or null if it was compacted. */
  at(
    key: Uint8Array,
    place: Revision,
    need: Need = 'value',
    foresight?: Foresight,
  ): KeyVersion | null {
    if (this.#isPending(place)) {
      const version = this.#pending[this.#firstPending(place)];
      return version && compareRevisions(revisionOf(version), place) === 0 ? version : null;
    }
    let record = this.#cache.find(place);
    if (record === undefined) {
      // A large version needs no row of history, which takes far longer to read than its own.
      const large = this.#values.find(key, place, need);
      this.rowsLookedUp++;
      if (large !== null) return large;
      const row = this.#scanBack(place);
      record = row ? this.#cache.add(row, place, foresight) : null;
    } else if (record !== null && need !== 'key' && isKeyRecord(record)) this.rowsLookedUp++;
    return record && this.versionOf(record, need);
  }

  /**
   * The version that this one has replaced, or null.
   * @param next the changes that the caller will ask about after this one
   */
  before(version: KeyVersion, need: Need, next: 'later' | 'earlier'): KeyVersion | null {
    if (version.previous === null) return null;
    const changes = () =>
      next === 'later'
        ? this.from(version.modRevision, version.sub)
        : this.backFrom(revisionOf(version));
    return this.at(version.key, version.previous, need, replacedBy(changes));
  }

  versionOf(record: HistoryRecord, need: Need = 'value'): KeyVersion {
    return this.#values.read(decodeRecord(record), need);
  }

  /** The record with everything that the table value has of it. */
  complete(record: HistoryRecord): HistoryRecord {
    return isKeyRecord(record) ? encodeRecord(this.versionOf(record)) : record;
  }

  /** Versions from the given place on, in order. Do not flush or compact while reading. */
  *from(revision: number, sub = 0): Generator<HistoryRecord> {
    for (const records of this.rowsFrom(revision, sub)) yield* records;
    const pending = this.#pending;
    for (let at = this.#firstPending({ revision, sub }); at < pending.length; at++) {
      yield (pending[at] as HistoryVersion).record;
    }
  }

  /** The flushed ones of these versions, row by row. */
  *rowsFrom(revision: number, sub = 0): Generator<HistoryRecord[], undefined> {
    const place = { revision, sub };
    if (this.#isPending(place)) return;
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
    this.#cache.forgetRow(must(rows[0], 'what is pending is in a row').key);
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
    this.#rows = [];
  }

  #isPending(place: Revision): boolean {
    const [first] = this.#pending;
    return first !== undefined && compareRevisions(revisionOf(first), place) <= 0;
  }

  /** The index of the first pending version at or after the place. */
  #firstPending(place: Revision): number {
    const pending = this.#pending;
    return firstFrom(place, pending.length, (at) => revisionOf(pending[at] as HistoryVersion));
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
