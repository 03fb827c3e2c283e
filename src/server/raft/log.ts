/**
 * The log as the core sees it: a cached tail over the entries on disk.
 *
 *   compaction point        #cacheFirst            durable        unstable        last
 *        |---- on disk only ----|---- disk and cache ----|-- written, --|-- in no ----|
 *                                                          unconfirmed    batch yet
 *
 * Entries leave the cache only once they are durable, so the rest can always be read back.
 */
import { assert } from '../../shared/lib/assert.ts';
import type { InitialState, LogReader } from './log_reader.ts';
import type { Entry, SnapshotMeta } from './message.ts';
import type { RaftOptions } from './options.ts';

/** What an entry costs in memory besides its data. */
const ENTRY_OVERHEAD_BYTES = 64;

export function entryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

/** A batch that was emitted for writing and is not confirmed yet. */
interface OutstandingBatch {
  readonly sequence: number;
  /** Confirming the batch makes the log durable up to here. Lowered when the tail is replaced. */
  last: number;
}

export class RaftLog {
  readonly options: RaftOptions;
  readonly #reader: LogReader;
  #compacted: { readonly index: number; readonly term: number };
  #cache: Entry[] = [];
  #cacheFirst: number;
  #cacheBytes = 0;
  #durable: number;
  #unstableFrom: number;
  #outstanding: OutstandingBatch[] = [];
  #commit: number;
  #applying: number;
  #applied: number;

  constructor(options: RaftOptions, initial: InitialState, reader: LogReader) {
    const { snapshot, lastIndex, applied } = initial;
    assert(lastIndex >= snapshot.index, 'the log ends before its compaction point');
    assert(applied >= snapshot.index, 'the state is older than the compaction point');
    assert(applied <= lastIndex, 'the state is newer than the log');
    this.options = options;
    this.#reader = reader;
    this.#compacted = { index: snapshot.index, term: snapshot.term };
    this.#cacheFirst = lastIndex + 1;
    this.#durable = lastIndex;
    this.#unstableFrom = lastIndex + 1;
    // The saved commit index is only a hint; whatever the state machine has applied was committed.
    this.#commit = Math.max(applied, Math.min(initial.commit, lastIndex));
    this.#applying = applied;
    this.#applied = applied;
  }

  get compactedIndex(): number {
    return this.#compacted.index;
  }
  get firstIndex(): number {
    return this.#compacted.index + 1;
  }
  get lastIndex(): number {
    return this.#cacheFirst + this.#cache.length - 1;
  }
  get lastTerm(): number {
    return this.term(this.lastIndex);
  }
  /** Entries up to here are durable on this member. */
  get durableIndex(): number {
    return this.#durable;
  }
  get commit(): number {
    return this.#commit;
  }
  /** Committed entries up to here were emitted for the state machine. */
  get applying(): number {
    return this.#applying;
  }
  /** The state machine has applied entries up to here. */
  get applied(): number {
    return this.#applied;
  }
  /** Entries that no batch holds yet, i.e. those of the current step. */
  get unstableCount(): number {
    return this.lastIndex + 1 - this.#unstableFrom;
  }
  get cacheBytes(): number {
    return this.#cacheBytes;
  }

  /** The term of an entry that exists and is not compacted. */
  term(index: number): number {
    const { index: compactedIndex, term } = this.#compacted;
    assert(index >= compactedIndex, `term of compacted index ${index}`);
    assert(index <= this.lastIndex, `term of index ${index} beyond the log`);
    if (index === compactedIndex) return term;
    const cached = this.#cache[index - this.#cacheFirst];
    return cached === undefined ? this.#reader.term(index) : cached.term;
  }

  /**
   * Whether the log has an entry with this index and term; then both logs match up to it (thesis
   * §3.5, log matching).
   */
  matches(index: number, term: number): boolean {
    if (index < this.#compacted.index || index > this.lastIndex) return false;
    return this.term(index) === term;
  }

  /** The election restriction (thesis §3.6.1): is a log that ends here at least as up to date? */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    const ownTerm = this.lastTerm;
    return lastTerm > ownTerm || (lastTerm === ownTerm && lastIndex >= this.lastIndex);
  }

  /** Entries in [low, high): at least one, then as many as fit; fewer where disk and cache meet. */
  slice(low: number, high: number, bytesMax: number): readonly Entry[] {
    assert(low > this.#compacted.index, `read of compacted entry ${low}`);
    assert(high <= this.lastIndex + 1, 'read beyond the log');
    if (low >= high) return [];
    if (low < this.#cacheFirst)
      return this.#readBack(low, Math.min(high, this.#cacheFirst), bytesMax);
    const start = low - this.#cacheFirst;
    let end = start;
    for (let bytes = 0; end < high - this.#cacheFirst; end++) {
      bytes += entryBytes(this.#cache[end] as Entry);
      if (bytes > bytesMax && end > start) break;
    }
    return this.#cache.slice(start, end);
  }

  /** Appends entries. Indexes are contiguous and terms never decrease (L2). */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const last = this.lastIndex;
      // The message is built only on failure: this runs for every entry.
      if (entry.index !== last + 1) assert(false, `log gap: ${entry.index} after ${last}`);
      const previous = this.#cache[this.#cache.length - 1]?.term ?? this.term(last);
      if (entry.term < previous) assert(false, `term decreases at index ${entry.index}`);
      this.#cache.push(entry);
      this.#cacheBytes += entryBytes(entry);
    }
  }

  /**
   * Removes the entries from `index` on, because a new leader has others. Batches that wrote them
   * may still be on their way to disk; their confirmation must not count for the replacements
   * (ABA):
   *  1. Entries 5..6 of term 2 leave in batch 7.
   *  2. A leader of term 3 replaces them; its entries 5..6 leave in batch 8.
   *  3. Batch 7 is confirmed. Counting up to index 6 now would promise entries that a crash loses.
   */
  truncateFrom(index: number): void {
    assert(index > this.#commit, `committed entry ${index} would go (commit ${this.#commit})`);
    const keep = Math.max(0, index - this.#cacheFirst);
    for (const entry of this.#cache.splice(keep)) this.#cacheBytes -= entryBytes(entry);
    this.#cacheFirst = Math.min(this.#cacheFirst, index);
    this.#unstableFrom = Math.min(this.#unstableFrom, index);
    this.#durable = Math.min(this.#durable, index - 1);
    for (const batch of this.#outstanding) batch.last = Math.min(batch.last, index - 1);
  }

  /** Replaces the log by a snapshot. It is durable again once the batch with the snapshot is. */
  reset(meta: SnapshotMeta): void {
    assert(meta.index > this.#commit, 'a snapshot behind the commit index would be installed');
    for (const batch of this.#outstanding) batch.last = 0;
    this.#durable = Math.min(this.#durable, this.#commit);
    this.#compacted = { index: meta.index, term: meta.term };
    this.#cache = [];
    this.#cacheBytes = 0;
    this.#cacheFirst = meta.index + 1;
    this.#unstableFrom = meta.index + 1;
    this.#commit = meta.index;
    this.#applying = meta.index;
    this.#applied = meta.index;
  }

  /** Moves the unstable entries into the batch with this sequence number. */
  takeUnstable(sequence: number): readonly Entry[] {
    const entries = this.#cache.slice(this.#unstableFrom - this.#cacheFirst);
    this.#unstableFrom = this.lastIndex + 1;
    this.#outstanding.push({ sequence, last: this.lastIndex });
    return entries;
  }

  /** The batches up to this one are durable. */
  stableTo(sequence: number): void {
    let confirmed = 0;
    for (const batch of this.#outstanding) {
      if (batch.sequence > sequence) break;
      this.#durable = Math.max(this.#durable, Math.min(batch.last, this.lastIndex));
      confirmed++;
    }
    this.#outstanding.splice(0, confirmed);
    this.#evict();
  }

  /** @returns whether the commit index rose. It never decreases (L8). */
  commitTo(index: number): boolean {
    assert(index <= this.lastIndex, `commit ${index} beyond the log (${this.lastIndex})`);
    if (index <= this.#commit) return false;
    this.#commit = index;
    return true;
  }

  /** The next committed entries for the state machine, each once. */
  nextCommitted(bytesMax: number): readonly Entry[] {
    const entries = this.slice(this.#applying + 1, this.#commit + 1, bytesMax);
    this.#applying += entries.length;
    return entries;
  }

  /** Ignores a report that is older than the last one, as after a snapshot. */
  appliedTo(index: number): void {
    assert(index <= this.#applying, `applied ${index} was not handed out (${this.#applying})`);
    this.#applied = Math.max(this.#applied, index);
  }

  /** Moves the compaction point. Entries up to it are never read again. */
  compactTo(index: number): void {
    const point = Math.min(index, this.#applied);
    if (point <= this.#compacted.index) return;
    assert(point < this.#unstableFrom, 'an entry is compacted before it was written');
    this.#compacted = { index: point, term: this.term(point) };
    const gone = Math.min(this.#cache.length, Math.max(0, point + 1 - this.#cacheFirst));
    this.#dropFront(gone);
    // The caller guarantees that the state up to here is durable, even if these entries are not.
    this.#durable = Math.max(this.#durable, point);
  }

  /**
   * The last index up to `index` whose term is at most `term`, but not below `floor`. No entry in
   * between can match the other log (thesis §3.5, end).
   */
  findConflictByTerm(index: number, term: number, floor: number): number {
    const lowest = Math.max(floor, this.#compacted.index);
    let candidate = Math.min(index, this.lastIndex);
    while (candidate > lowest && this.term(candidate) > term) candidate--;
    return candidate;
  }

  #readBack(low: number, high: number, bytesMax: number): readonly Entry[] {
    const entries = this.#reader.entries(low, high, bytesMax);
    assert(entries.length > 0, `entry ${low} is not on disk`);
    assert(entries[0]?.index === low, `entry ${low} was asked for, another was read`);
    assert(entries.length <= high - low, 'more entries were read than asked for');
    return entries;
  }

  /** Drops a quarter of a full cache at once, so that the array does not shift for every entry. */
  #evict(): void {
    if (this.#cacheBytes <= this.options.cacheBytesMax) return;
    const target = this.options.cacheBytesMax * 0.75;
    let count = 0;
    let bytes = this.#cacheBytes;
    for (const entry of this.#cache) {
      if (bytes <= target || entry.index > this.#durable) break;
      bytes -= entryBytes(entry);
      count++;
    }
    this.#dropFront(count);
  }

  #dropFront(count: number): void {
    for (const entry of this.#cache.splice(0, count)) this.#cacheBytes -= entryBytes(entry);
    this.#cacheFirst += count;
  }
}
