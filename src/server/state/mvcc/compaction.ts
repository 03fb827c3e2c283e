import { limits } from '../../../shared/config.ts';
import { mapKey } from '../../../shared/lib/bytes.ts';
import type { CompactionProgress } from '../meta.ts';
import type { Row, TableStore } from '../store/table_store.ts';
import { packRows, recordsOf } from './history.ts';
import { keyAfter } from './key_range.ts';
import { compareRevisions, type HistoryRecord, type Revision, revisionOf } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';
import { decodeRecord, decodeVersion, historyKey } from './version_codec.ts';

const RECORDS = limits.compactionRecordsPerSlice;

/** The rows that hold the first `recordsMax` records, but at least one row. */
function firstRows(rows: readonly Row[], recordsMax: number): readonly Row[] {
  let records = 0;
  const count = rows.findIndex((row) => {
    records += recordsOf(row.value).length;
    return records >= recordsMax;
  });
  return count < 0 ? rows : rows.slice(0, count + 1);
}

/**
 * Removes versions that no read can need any more, in slices of rows. It requires that everything
 * is flushed. Each slice saves its progress, so a restarted member continues there. Reads never
 * depend on the progress.
 */
export class Compactor {
  readonly #store: TableStore;
  readonly #mvcc: Mvcc;
  #progress: CompactionProgress | null;
  /**
   * For each key, the newest version at or below the compact revision, which must stay, or null.
   */
  #kept = new Map<string, Revision | null>();
  #removedCount = 0;

  constructor(store: TableStore, mvcc: Mvcc, progress: CompactionProgress | null) {
    this.#store = store;
    this.#mvcc = mvcc;
    this.#progress = progress;
  }

  get progress(): CompactionProgress | null {
    return this.#progress;
  }

  /** Versions that this instance has removed. */
  get removedCount(): number {
    return this.#removedCount;
  }

  /** Whether rows below the compact revision may be left. */
  get pending(): boolean {
    return this.#mvcc.compactedRevision < this.#mvcc.compactRevision;
  }

  /**
   * Looks up some of the versions that the next slice must keep. This is most of the work, and
   * changes nothing. @returns false when there are more to look up
   */
  prepare(): boolean {
    const { revision, table, cursor } = this.#begun();
    if (table !== 'history') return true;
    let lookups = 0;
    for (const row of firstRows(this.#rowsFrom(cursor, revision), RECORDS)) {
      for (const record of recordsOf(row.value)) {
        if (record.revision > revision) continue;
        const { key, deleted } = decodeRecord(record);
        if (deleted || this.#kept.has(mapKey(key))) continue;
        if (++lookups > limits.compactionLookupsPerSlice) return false;
        this.#keptPlace(key, revision);
      }
    }
    return true;
  }

  /** Runs one slice. Everything must be flushed. */
  slice(): void {
    const { revision, table, cursor } = this.#begun();
    if (table === 'history') this.#historySlice(revision, cursor);
    else this.#deadSlice(revision, cursor);
  }

  #begun(): CompactionProgress {
    const revision = this.#mvcc.compactRevision;
    if (this.#progress?.revision !== revision) {
      this.#progress = { revision, table: 'history', cursor: new Uint8Array(0) };
      this.#kept.clear();
    }
    return this.#progress;
  }

  /** Rows that start above the compact revision have nothing to remove. */
  #rowsFrom(cursor: Uint8Array, revision: number): readonly Row[] {
    const end = historyKey({ revision: revision + 1, sub: 0 });
    return this.#store.scan('history', { start: cursor, end }, limits.compactionRowsPerSlice);
  }

  #historySlice(revision: number, cursor: Uint8Array): void {
    const found = this.#rowsFrom(cursor, revision);
    const rows = firstRows(found, RECORDS);
    this.#rewrite(rows, revision);
    const last = rows.at(-1);
    const isEnd = rows.length === found.length && found.length < limits.compactionRowsPerSlice;
    if (last === undefined || isEnd) {
      this.#progress = { revision, table: 'dead', cursor: new Uint8Array(0) };
    } else this.#progress = { revision, table: 'history', cursor: keyAfter(last.key) };
  }

  /**
   * Removes records that are not needed, and packs the remaining ones of adjacent rows together.
   */
  #rewrite(rows: readonly Row[], revision: number): void {
    const gone: Uint8Array[] = [];
    const goneValues: Uint8Array[] = [];
    const written: Row[] = [];
    let open: HistoryRecord[] = [];
    const close = () => {
      written.push(...packRows(open));
      open = [];
    };
    for (const row of rows) {
      const records = recordsOf(row.value);
      const kept = records.filter((record) => {
        const isNeeded = this.#isNeeded(record, revision);
        if (!isNeeded && decodeRecord(record).isApart) goneValues.push(historyKey(record));
        return isNeeded;
      });
      this.#removedCount += records.length - kept.length;
      if (kept.length === records.length && open.length === 0) continue;
      const small = row.value.length < limits.historyRowBytes / 2;
      if (kept.length === records.length && !small) {
        // A full row with nothing to remove stays as it is.
        close();
        continue;
      }
      gone.push(row.key);
      open.push(...kept);
    }
    close();
    if (gone.length === 0) return;
    const kept = new Set(written.map(({ key }) => mapKey(key)));
    this.#store.delete(
      'history',
      gone.filter((key) => !kept.has(mapKey(key))),
    );
    if (written.length > 0) this.#store.put('history', written);
    if (goneValues.length > 0) this.#store.delete('value', goneValues);
    this.#mvcc.history.forget();
  }

  /**
   * Whether a read or watch may need the record: everything from the compact revision on, including
   * deletions, and for each key that was live then, the put that created that version.
   */
  #isNeeded(record: HistoryRecord, revision: number): boolean {
    if (record.revision > revision) return true;
    const { key, deleted } = decodeRecord(record);
    if (record.revision === revision) return true;
    if (deleted) return false;
    const kept = this.#keptPlace(key, revision);
    return kept !== null && compareRevisions(kept, record) === 0;
  }

  #keptPlace(key: Uint8Array, revision: number): Revision | null {
    const name = mapKey(key);
    const known = this.#kept.get(name);
    if (known !== undefined) return known;
    const newest = this.#mvcc.latestOf(key);
    const version = newest && this.#mvcc.versionAt(newest, revision);
    const place = version && revisionOf(version);
    if (this.#kept.size >= limits.compactionMemoKeysMax) this.#kept.clear();
    this.#kept.set(name, place);
    return place;
  }

  /**
   * Removes the tombstones of keys that were deleted at or below the compact revision, and then the
   * times and users of compacted revisions.
   */
  #deadSlice(revision: number, cursor: Uint8Array): void {
    const rows = this.#store.scan('dead', { start: cursor, end: null }, limits.scanPageRowsMax);
    const gone = rows.filter((row) => decodeVersion(row.key, row.value).modRevision <= revision);
    if (gone.length > 0) {
      this.#store.delete(
        'dead',
        gone.map(({ key }) => key),
      );
    }
    const last = rows.at(-1);
    const isEnd = last === undefined || rows.length < limits.scanPageRowsMax;
    // Rows of the table revision go from its start, so this part needs no cursor.
    if (!isEnd || this.#mvcc.infos.removeBefore(revision)) {
      this.#progress = { revision, table: 'dead', cursor: last ? keyAfter(last.key) : cursor };
      return;
    }
    this.#progress = null;
    this.#kept.clear();
    this.#mvcc.compacted(revision);
  }
}
