import { limits } from '../../shared/config.ts';
import { assert, must } from '../../shared/lib/assert.ts';
import type { Entry } from '../raft/message.ts';
import { decodeBatch, encodeBatch, type LogBatch } from './log_batch.ts';
import type { MetaTable } from './meta_table.ts';
import { blobOf, type Sql } from './sql.ts';
import { addRow, emptyTableSize, type TableSize } from './table_size.ts';

/**
 * A table of batches. The log drops whole segments, which writes no rows, instead of deleting rows.
 */
interface Segment extends TableSize {
  readonly number: number;
  /**
   * The first index of the segment. Entries from the next segment's first index on are not in it.
   */
  readonly first: number;
  /** The size counts the rows that begin before this index. */
  next: number;
}

/**
 * The write-ahead log. Entries that become durable together share one row, keyed by their first
 * index: a single put costs one row, and so do 64 concurrent ones. Rows never overlap, because the
 * log truncates a conflicting tail before it writes the new one.
 */
export class LogTable {
  readonly #sql: Sql;
  readonly #meta: MetaTable;
  readonly #segmentBytes: () => number;
  #segments: Segment[];
  /** The rows that the next instance would read to learn the size of the log. */
  #unsavedRows = 0;
  #lastIndex: number;
  /** The batch that was read last: a peer that catches up continues there. */
  #cached: LogBatch | null = null;

  constructor(sql: Sql, meta: MetaTable, snapshotIndex: number, segmentBytes: () => number) {
    this.#segmentBytes = segmentBytes;
    this.#sql = sql;
    this.#meta = meta;
    this.#segments = this.#loadSegments();
    this.#lastIndex = this.#lastBatch()?.lastIndex ?? snapshotIndex;
    if (this.#lastIndex < snapshotIndex) this.#lastIndex = snapshotIndex;
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** The size of the log in the database, including partly filled pages. */
  get bytes(): number {
    let bytes = 0;
    for (const segment of this.#segments) bytes += segment.bytes;
    return bytes;
  }

  /** The highest commit index saved with a batch; 0 when there is none. */
  get commit(): number {
    return this.#lastBatch()?.commit ?? 0;
  }

  /** Replaces everything from the first entry's index on. A large batch takes several rows. */
  append(entries: readonly Entry[], commit: number): void {
    const first = must(entries[0], 'an empty batch').index;
    assert(first <= this.#lastIndex + 1, `log gap: ${first} after ${this.#lastIndex}`);
    if (first <= this.#lastIndex) this.#truncate(first);
    for (const part of split(entries)) this.#insert(part, commit);
    this.#lastIndex = first + entries.length - 1;
  }

  entries(low: number, high: number, bytesMax: number): Entry[] {
    const result: Entry[] = [];
    let bytes = 0;
    for (let index = low; index < high; ) {
      const batch = this.#batchOf(index);
      for (const entry of batch.entries.slice(index - batch.firstIndex)) {
        bytes += entry.data.length;
        if (entry.index >= high || (result.length > 0 && bytes > bytesMax)) return result;
        result.push(entry);
        index = entry.index + 1;
      }
    }
    return result;
  }

  term(index: number): number {
    const batch = this.#batchOf(index);
    return must(batch.entries[index - batch.firstIndex], `no entry ${index}`).term;
  }

  /** See `logOverflow` in member_disk.ts. Only whole segments free space. */
  overflow(bytesMax: number, upTo: number): number {
    let index = 0;
    for (let at = 0, { bytes } = this; bytes > bytesMax; at++) {
      const following = this.#segments[at + 1];
      if (following === undefined || following.first > upTo + 1) break;
      index = following.first - 1;
      bytes -= must(this.#segments[at], 'segment').bytes;
    }
    return index;
  }

  /** Saves the size of the log, unless the next instance needs only a few rows to measure it. */
  saveSize(): void {
    if (this.#unsavedRows > limits.wakeRowsMax) this.#saveSegments();
  }

  /** Drops the segments that hold no entry after `index`. */
  compact(index: number): void {
    while (this.#segments.length > 1 && must(this.#segments[1], 'segment').first <= index + 1) {
      this.#drop(must(this.#segments.shift(), 'segment'));
      this.#saveSegments();
    }
  }

  /** After {@link compact}, deletes the rows before that of `index` too. Each of them is billed. */
  trim(index: number): void {
    const [segment] = this.#segments;
    const kept = segment && this.#rowAt(segment.number, index);
    if (!kept) return;
    this.#sql.run(`DELETE FROM log_${segment.number} WHERE first <= ?`, kept.firstIndex - 1);
    this.#measure(Object.assign(segment, emptySegment(segment.number, kept.firstIndex)));
    this.#saveSegments();
  }

  /** Drops all entries, because a snapshot at `index` has replaced them. */
  reset(index: number): void {
    for (const segment of this.#segments) this.#drop(segment);
    const wasEmpty = this.#segments.length === 0;
    this.#segments = [];
    if (!wasEmpty) this.#saveSegments();
    this.#cached = null;
    this.#lastIndex = index;
  }

  #insert(entries: readonly Entry[], commit: number): void {
    const first = must(entries[0], 'an empty batch').index;
    const body = encodeBatch(entries, commit);
    const segment = this.#segmentFor(first);
    this.#sql.run(`INSERT INTO log_${segment.number} VALUES (?, ?)`, first, body);
    this.#count(segment, first, body.length);
  }

  #count(segment: Segment, first: number, bodyBytes: number): void {
    addRow(segment, first, bodyBytes);
    segment.next = first + 1;
    this.#unsavedRows++;
  }

  /** The last segment, or a new one if that is full. */
  #segmentFor(first: number): Segment {
    const last = this.#segments.at(-1);
    if (last && last.rows < limits.logSegmentRows && last.bytes < this.#segmentBytes()) {
      return last;
    }
    const segment = emptySegment((last?.number ?? 0) + 1, first);
    this.#sql.run(
      `CREATE TABLE IF NOT EXISTS log_${segment.number} (first INTEGER PRIMARY KEY, body BLOB NOT NULL)`,
    );
    this.#segments.push(segment);
    this.#saveSegments();
    return segment;
  }

  /** Removes the entries from `index` on, which conflict with those of a new leader. */
  #truncate(index: number): void {
    this.#cached = null;
    while (this.#segments.length > 0 && must(this.#segments.at(-1), 'segment').first >= index) {
      this.#drop(must(this.#segments.pop(), 'segment'));
      this.#saveSegments();
    }
    const segment = this.#segments.at(-1);
    if (segment) {
      const { number } = segment;
      this.#sql.run(`DELETE FROM log_${number} WHERE first >= ?`, index);
      const straddling = this.#rowAt(number, index);
      if (straddling && straddling.lastIndex >= index) {
        const { firstIndex, entries, commit } = straddling;
        this.#sql.run(
          `UPDATE log_${number} SET body = ? WHERE first = ?`,
          encodeBatch(entries.slice(0, index - firstIndex), commit),
          firstIndex,
        );
      }
      this.#measure(Object.assign(segment, emptySegment(number, segment.first)));
      this.#saveSegments();
    }
    this.#lastIndex = index - 1;
  }

  #batchOf(index: number): LogBatch {
    const cached = this.#cached;
    if (cached && cached.firstIndex <= index && index <= cached.lastIndex) return cached;
    const segment = this.#segments.findLast(({ first }) => first <= index);
    const batch = segment ? this.#rowAt(segment.number, index) : null;
    assert(batch !== null && index <= batch.lastIndex, `entry ${index} is not in the log`);
    this.#cached = batch;
    return batch;
  }

  /** The batch with the highest first index up to `index`. */
  #rowAt(segment: number, index: number): LogBatch | null {
    const row = this.#sql.row(
      `SELECT first, body FROM log_${segment} WHERE first <= ? ORDER BY first DESC LIMIT 1`,
      index,
    );
    return row ? decodeBatch(Number(row[0]), blobOf(row[1])) : null;
  }

  #lastBatch(): LogBatch | null {
    for (const { number } of [...this.#segments].reverse()) {
      const batch = this.#rowAt(number, Number.MAX_SAFE_INTEGER);
      if (batch) return batch;
    }
    return null;
  }

  #drop(segment: Segment): void {
    this.#sql.run(`DROP TABLE IF EXISTS log_${segment.number}`);
  }

  #loadSegments(): Segment[] {
    const saved = JSON.parse(this.#meta.text('logSegments') ?? '[]') as SavedSegment[];
    return saved.map(([number, first, bytes, rest], at) => {
      const segment = { ...emptySegment(number, first), ...(rest && { bytes, ...rest }) };
      // The size of the last segment is not saved with each row. Earlier releases saved estimates.
      if (rest === undefined || at === saved.length - 1) this.#measure(segment);
      return segment;
    });
  }

  /** Adds the rows that the size of the segment does not count yet. */
  #measure(segment: Segment): void {
    const query = `SELECT first, length(body) FROM log_${segment.number} WHERE first >= ?`;
    for (const [first, length] of this.#sql.rows(query, segment.next)) {
      this.#count(segment, Number(first), Number(length));
    }
  }

  #saveSegments(): void {
    const list = this.#segments.map(
      ({ number, first, bytes, ...rest }): SavedSegment => [number, first, bytes, rest],
    );
    this.#meta.set('logSegments', JSON.stringify(list));
    this.#unsavedRows = 0;
  }
}

/** Earlier releases neither write nor read the last element. */
type SavedSegment = [
  number: number,
  first: number,
  bytes: number,
  rest?: Omit<Segment, 'number' | 'first' | 'bytes'>,
];

function emptySegment(number: number, first: number): Segment {
  return { number, first, next: first, ...emptyTableSize() };
}

/** Splits entries into parts that fit in one row each. */
function* split(entries: readonly Entry[]): Generator<readonly Entry[]> {
  let start = 0;
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) {
    const size = must(entries[i], 'entry').data.length + 32;
    if (i > start && bytes + size > limits.rowBytesMax) {
      yield entries.slice(start, i);
      start = i;
      bytes = 0;
    }
    bytes += size;
  }
  yield entries.slice(start);
}
