import { timeOfId } from '../../../shared/api/deadline.ts';
import { limits } from '../../../shared/config.ts';
import { BinaryReader, BinaryWriter } from '../../../shared/lib/binary.ts';
import { BufferedTable } from '../store/buffered_table.ts';
import { BYTES_CODEC } from '../store/row_codec.ts';
import type { Row, TableStore } from '../store/table_store.ts';
import type { UndoLog } from '../store/undo_log.ts';
import {
  boundOf,
  type Deadline,
  decodePage,
  encodePage,
  idAt,
  LAST_ID,
  pageKey,
} from './deadline_page.ts';

/** After all pages, because ids are positive. */
const TOTALS_KEY = Uint8Array.of(0x80);

interface Totals {
  readonly count: number;
  /** Counts the deadlines that were ever set, so that a new one does not get a recent id again. */
  readonly sequence: number;
}

/** A row with the deadlines up to the id `bound`, after those of the row before. */
interface Page {
  readonly bound: bigint;
  /** Null if the table has no such row. */
  readonly row: Uint8Array | null;
  readonly deadlines: readonly Deadline[];
}

export type DeadlineReader = Pick<
  DeadlineIndex,
  'count' | 'firstMs' | 'get' | 'upTo' | 'lateCount'
>;

/**
 * The deadlines of keys, in the order of time. A key has the id of its deadline as its lease, and
 * the id begins with the time, so one index finds a deadline by its key and the keys by their time.
 *
 * The platform bills each row that is written or deleted, so a row packs some dozen deadlines.
 */
export class DeadlineIndex {
  readonly table: BufferedTable<Uint8Array>;
  readonly #undoLog: UndoLog;
  #totals: Totals;
  /** No deadline has a lower id. Searches begin here, behind rows that the next flush deletes. */
  #lowestId = 0n;
  /** Whether a deadline has that id. */
  #isLowestKnown = false;
  /** Most commands need the same page as the one before. */
  #recent: Page | null = null;
  /** The latest time for which {@link lateCount} was asked. */
  #searchedMs = 0;
  #lateCount = 0;

  constructor(store: TableStore, undoLog: UndoLog) {
    this.table = new BufferedTable(store, 'deadline', BYTES_CODEC, undoLog);
    this.#undoLog = undoLog;
    this.#totals = decodeTotals(this.table.get(TOTALS_KEY));
  }

  get count(): number {
    return this.#totals.count;
  }

  /** The earliest deadline; Infinity if there is none. */
  get firstMs(): number {
    if (this.count === 0) return Number.POSITIVE_INFINITY;
    if (!this.#isLowestKnown) {
      this.#lowestId = this.#pageOf(this.#lowestId).deadlines[0]?.id ?? 0n;
      this.#isLowestKnown = true;
    }
    return timeOfId(this.#lowestId);
  }

  /** Null unless the lease id is that of a deadline. */
  get(id: bigint): Deadline | null {
    if (this.count === 0 || id <= 0n || id < this.#lowestId) return null;
    return this.#pageOf(id).deadlines.find((each) => each.id === id) ?? null;
  }

  /** The deadlines up to the time, the earliest first. The index must not change meanwhile. */
  *upTo(timeMs: number, fromId = 0n): Generator<Deadline> {
    if (this.count === 0 || this.firstMs > timeMs) return;
    const start = pageKey(fromId > this.#lowestId ? fromId : this.#lowestId);
    for (const row of this.table.scan({ start, end: TOTALS_KEY })) {
      for (const deadline of decodePage(row)) {
        if (deadline.atMs > timeMs) return;
        if (deadline.id >= fromId) yield deadline;
      }
    }
  }

  /** A number that from now on changes whenever a deadline up to this time is added. */
  lateCount(timeMs: number): number {
    this.#searchedMs = Math.max(this.#searchedMs, timeMs);
    return this.#lateCount;
  }

  /**
   * @param isTaken whether a lease has the id
   * @returns the id. If it is taken, as by two million keys with one deadline, the deadline moves
   * to the next millisecond.
   */
  add(key: Uint8Array, atMs: number, ttlSeconds: number, isTaken: (id: bigint) => boolean): bigint {
    const { count, sequence } = this.#totals;
    const id = idAt(atMs, sequence);
    const page = this.#pageOf(id);
    if (isTaken(id) || page.deadlines.some((each) => each.id === id)) {
      return this.add(key, atMs + 1, ttlSeconds, isTaken);
    }
    if (atMs <= this.#searchedMs) this.#lateCount++;
    const at = page.deadlines.findLastIndex((each) => each.id < id) + 1;
    this.#write(page, page.deadlines.toSpliced(at, 0, { id, atMs, ttlSeconds, key }));
    this.#setTotals({ count: count + 1, sequence: sequence + 1 });
    if (count === 0 || id < this.#lowestId) [this.#lowestId, this.#isLowestKnown] = [id, true];
    return id;
  }

  /**
   * Writes each page once, because the undo log keeps every version of a row for the command.
   * @returns those of the lease ids that were deadlines
   */
  remove(ids: readonly bigint[]): ReadonlySet<bigint> {
    if (this.count === 0) return NO_IDS;
    const [wanted, removed] = [new Set(ids), new Set<bigint>()];
    let doneUpTo = 0n;
    for (const id of ids.toSorted((a, b) => (a < b ? -1 : 1))) {
      if (id <= doneUpTo || id < this.#lowestId) continue;
      const page = this.#pageOf(id);
      doneUpTo = page.bound;
      for (const each of page.deadlines) if (wanted.has(each.id)) removed.add(each.id);
      const left = page.deadlines.filter((each) => !removed.has(each.id));
      if (left.length < page.deadlines.length) this.#write(page, left);
    }
    if (removed.size > 0) this.#setTotals({ ...this.#totals, count: this.count - removed.size });
    if (removed.has(this.#lowestId)) this.#isLowestKnown = false;
    return removed;
  }

  /** Leaves no row, so that earlier releases can read the snapshots. The index must be empty. */
  close(): void {
    this.#setTotals(NO_TOTALS);
  }

  /** The page that has the id or would get it. */
  #pageOf(id: bigint): Page {
    const recent = this.#recent;
    const from = recent?.deadlines[0]?.id;
    if (recent && from !== undefined && from <= id && id <= recent.bound) return recent;
    const [found] = this.table.entries({ start: pageKey(id), end: TOTALS_KEY }, 1);
    if (found === undefined) return { bound: LAST_ID, row: null, deadlines: [] };
    const { key, value: row } = found;
    this.#recent = { bound: boundOf(key), row, deadlines: decodePage(row) };
    return this.#recent;
  }

  /** Replaces the content of a page, and splits it if it has grown too large. */
  #write({ bound, row: before }: Page, deadlines: readonly Deadline[]): void {
    const row = deadlines.length === 0 ? null : encodePage(deadlines);
    if (row !== null && row.length > limits.deadlineRowBytes && deadlines.length > 1) {
      // New deadlines mostly follow the last one, and would never fill the lower half again.
      const at = bound === LAST_ID ? deadlines.length - 1 : deadlines.length >> 1;
      const lower = deadlines.slice(0, at);
      this.#write({ bound: lower.at(-1)?.id ?? 0n, row: null, deadlines: [] }, lower);
      return this.#write({ bound, row: before, deadlines: [] }, deadlines.slice(at));
    }
    this.table.set(pageKey(bound), row, before);
    // Decoded again, because a new key is a view of its entry in the log.
    this.#recent = row && { bound, row, deadlines: decodePage(row) };
  }

  #setTotals(totals: Totals): void {
    const before = this.#totals;
    if (totals === before) return;
    this.table.set(TOTALS_KEY, encodeTotals(totals), encodeTotals(before));
    this.#totals = totals;
    this.#undoLog.record(() => {
      this.#totals = before;
      this.#recent = null;
      [this.#lowestId, this.#isLowestKnown] = [0n, false];
    });
  }
}

/** The deadlines in a row of the table `deadline`. */
export function deadlinesOfRow({ key, value }: Row): readonly Deadline[] {
  return key.length === TOTALS_KEY.length ? [] : decodePage(value);
}

/** The table `deadline` of a state that has these deadlines. */
export function* rowsOfDeadlines(deadlines: readonly Deadline[]): Generator<Row> {
  const sorted = deadlines.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  const sizes = sorted.map((deadline) => encodePage([deadline]).length);
  let [from, bytes] = [0, 0];
  for (const [at, { id }] of sorted.entries()) {
    bytes += sizes[at] ?? 0;
    if (bytes + (sizes[at + 1] ?? Infinity) <= limits.deadlineRowBytes) continue;
    yield { key: pageKey(id), value: encodePage(sorted.slice(from, at + 1)) };
    [from, bytes] = [at + 1, 0];
  }
  const count = sorted.length;
  const value = encodeTotals(count === 0 ? NO_TOTALS : { count, sequence: count });
  if (value !== null) yield { key: TOTALS_KEY, value };
}

const NO_IDS: ReadonlySet<bigint> = new Set();

const NO_TOTALS: Totals = { count: 0, sequence: 0 };

function encodeTotals(totals: Totals): Uint8Array | null {
  if (totals === NO_TOTALS) return null;
  return new BinaryWriter(16).varint(totals.count).varint(totals.sequence).finish();
}

function decodeTotals(row: Uint8Array | null): Totals {
  if (row === null) return NO_TOTALS;
  const reader = new BinaryReader(row);
  return { count: reader.varint(), sequence: reader.varint() };
}
