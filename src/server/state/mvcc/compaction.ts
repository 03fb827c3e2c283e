import { limits } from '../../../shared/config.ts';
import { concatBytes, EMPTY_BYTES, equalBytes } from '../../../shared/lib/bytes.ts';
import type { CompactionProgress, Meta } from '../meta.ts';
import type { StateMachineOptions } from '../options.ts';
import type { GuardedStore } from '../store/guarded_store.ts';
import { readPage } from '../store/row_cursor.ts';
import type { Row } from '../store/table_store.ts';
import { packRows, recordsOf } from './history.ts';
import { keyAfter } from './key_range.ts';
import { compareRevisions, type HistoryRecord, type Revision } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';
import { decodeVersion, historyKey, isKeyRecord } from './version_codec.ts';

/** The memory of a place in a batch, with room to sort it. */
const PLACE_BYTES = 64;
/** A record, its version, and the views of key and value. */
const OBJECTS_PER_VERSION = 4;
/** The first batch must end in its slice, even if each of its versions has a row of its own. */
const FIRST_BATCHES_PER_SLICE = 256;

/** Versions that a part of history has made obsolete. */
interface Batch {
  /** The oldest one is last. */
  readonly obsolete: Revision[];
  /** The first record that was not read; null behind the target revision. */
  next: Revision | null;
  /** How many more records the batch takes. */
  room: number;
}

/**
 * Removes the versions that no read can need any more. It reads history from the previous compact
 * revision to the new one: each version there makes its predecessor obsolete, and a deletion also
 * itself. So it reads neither newer history nor a key that has not changed.
 *
 * It removes a batch from the oldest version on, and then saves its progress. A version thus stays
 * as long as its predecessor, and a new instance finds the rest of an interrupted batch again.
 */
export class Compactor {
  readonly #store: GuardedStore;
  readonly #mvcc: Mvcc;
  readonly #batchVersionsMax: number;
  #progress: CompactionProgress | null;
  #deadCursor: Uint8Array | null;
  #batch: Batch | null = null;
  /** The first batches are small, so that an instance with a short life makes progress too. */
  #batchVersions = limits.sliceRows / FIRST_BATCHES_PER_SLICE;
  #removedCount = 0;

  constructor(store: GuardedStore, mvcc: Mvcc, meta: Meta, memory: StateMachineOptions['memory']) {
    this.#store = store;
    this.#mvcc = mvcc;
    this.#progress = meta.progress;
    this.#deadCursor = meta.deadCursor;
    const fitting = memory.historyCacheBytesMax / PLACE_BYTES;
    this.#batchVersionsMax = Math.max(limits.compactionBatchVersionsMin, fitting);
  }

  /** What the row of the table meta keeps. */
  get saved(): Pick<Meta, 'progress' | 'deadCursor'> {
    return { progress: this.#progress, deadCursor: this.#deadCursor };
  }

  /** Versions that this instance has removed. */
  get removedCount(): number {
    return this.#removedCount;
  }

  /** Whether rows below the compact revision may be left. */
  get pending(): boolean {
    return this.#mvcc.compactedRevision < this.#mvcc.compactRevision;
  }

  /** The next slice keeps what reads at this revision need. A later compaction waits its turn. */
  get target(): number {
    return this.#progress?.revision ?? this.#mvcc.compactRevision;
  }

  /** Runs one slice. Everything must be flushed. */
  slice(): void {
    const first = { revision: Math.max(0, this.#mvcc.compactedRevision), sub: 0 };
    this.#progress ??= { revision: this.target, next: first };
    do this.#step(this.#progress);
    while (this.#progress !== null && !this.#store.budget.isSpent);
  }

  #step({ revision, next }: CompactionProgress): void {
    if (next === null) return this.#finish(revision);
    this.#batch ??= { obsolete: [], next, room: this.#batchVersions };
    const batch = this.#batch;
    if (batch.next !== null && batch.room > 0) this.#collect(batch, batch.next, revision);
    if (batch.next !== null && batch.room > 0) return;
    this.#removeOldest(batch.obsolete);
    if (batch.obsolete.length > 0) return;
    this.#progress = { revision, next: batch.next };
    this.#batch = null;
    this.#batchVersions = Math.min(8 * this.#batchVersions, this.#batchVersionsMax);
  }

  /** Everything at the compact revision stays, deletions too, because a watch may start there. */
  #collect(batch: Batch, from: Revision, target: number): void {
    const { history } = this.#mvcc;
    const { budget } = this.#store;
    const { obsolete } = batch;
    const deletedKeys: Uint8Array[] = [];
    batch.next = null;
    for (const record of history.from(from.revision, from.sub)) {
      const { revision, sub } = record;
      if (revision > target) break;
      const { key, deleted, previous } = history.versionOf(record, 'head');
      budget.chargeObjects(OBJECTS_PER_VERSION);
      if (previous !== null && previous.revision < target) obsolete.push(previous);
      if (deleted && revision < target) obsolete.push({ revision, sub });
      if (deleted && deletedKeys.push(key) >= limits.scanPageRowsMax) {
        this.#removeTombstones(deletedKeys.splice(0), target);
      }
      if (--batch.room > 0 && !budget.isSpent) continue;
      batch.next = { revision, sub: sub + 1 };
      break;
    }
    this.#removeTombstones(deletedKeys, target);
    obsolete.sort((a, b) => compareRevisions(b, a));
  }

  /** A key may have been created and deleted again since. */
  #removeTombstones(keys: readonly Uint8Array[], target: number): void {
    const rows = this.#store.getAll('dead', keys);
    const gone = keys.filter((key, i) => {
      const row = rows[i];
      return row && decodeVersion(key, row).modRevision <= target;
    });
    if (gone.length > 0) this.#store.delete('dead', gone);
  }

  /** Removes obsolete versions from the row of the oldest one. Some may be gone already. */
  #removeOldest(obsolete: Revision[]): void {
    const oldest = obsolete.at(-1);
    if (oldest === undefined) return;
    const row = this.#rowBefore(keyAfter(historyKey(oldest)));
    if (row !== undefined) this.#removeFrom(row, obsolete);
    if (obsolete.at(-1) !== oldest) return;
    // No version is left between here and the next row.
    const [next] = this.#store.scan('history', { start: historyKey(oldest), end: null }, 1);
    const [first] = next ? recordsOf(next.value) : [];
    if (first === undefined) obsolete.length = 0;
    else dropBefore(obsolete, first);
  }

  #removeFrom(row: Row, obsolete: Revision[]): void {
    const { budget } = this.#store;
    const records = recordsOf(row.value);
    budget.chargeObjects(records.length);
    const values: Uint8Array[] = [];
    let isSpent = false;
    const kept = records.filter((record) => {
      if (isSpent) return true;
      dropBefore(obsolete, record);
      const next = { revision: record.revision, sub: record.sub + 1 };
      if (!dropBefore(obsolete, next)) return true;
      // One row may refer to thousands of large values.
      if (isKeyRecord(record) && values.push(historyKey(record)) >= limits.compactionRowsPerStep) {
        this.#store.delete('value', values.splice(0));
        isSpent = budget.isSpent;
      }
      return false;
    });
    if (values.length > 0) this.#store.delete('value', values);
    this.#removedCount += records.length - kept.length;
    if (kept.length < records.length) this.#rewrite(row, kept);
  }

  /** A small rest joins the row before it, or history would end as one row for each version. */
  #rewrite(row: Row, kept: readonly HistoryRecord[]): void {
    let rows = packRows(kept);
    const bytes = rows.reduce((sum, { value }) => sum + value.length, 0);
    const before = bytes > 0 && bytes < limits.historyRowBytes / 2 && this.#rowBefore(row.key);
    if (before && before.value.length + bytes <= limits.historyRowBytes) {
      const parts = [before, ...rows].map(({ value }) => value);
      rows = [{ key: before.key, value: concatBytes(parts) }];
    }
    if (!rows.some(({ key }) => equalBytes(key, row.key))) this.#store.delete('history', [row.key]);
    if (rows.length > 0) this.#store.put('history', rows);
    this.#mvcc.history.forget();
  }

  #rowBefore(end: Uint8Array): Row | undefined {
    return this.#store.scan('history', { start: EMPTY_BYTES, end }, 1, true)[0];
  }

  /** Removes what history does not name: see `deadCursor`, and the times and users of revisions. */
  #finish(target: number): void {
    if (this.#deadCursor !== null) {
      const rest = { start: this.#deadCursor, end: null };
      const keys = readPage(this.#store, 'dead', rest, Infinity).rows.map(({ key }) => key);
      this.#removeTombstones(keys, target);
      const last = keys.at(-1);
      this.#deadCursor = last ? keyAfter(last) : null;
    } else if (!this.#mvcc.infos.removeBefore(target)) {
      this.#progress = null;
      this.#mvcc.compacted(target);
    }
  }
}

/** Drops the places before the given one from the end of the list. @returns whether it had any */
function dropBefore(places: Revision[], place: Revision): boolean {
  const { length } = places;
  while (compareRevisions(places.at(-1) ?? place, place) < 0) places.pop();
  return places.length < length;
}
