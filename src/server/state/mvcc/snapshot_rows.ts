import { limits } from '../../../shared/config.ts';
import type { SnapshotOverlay } from '../snapshot_overlay.ts';
import type { KeyRange, Row, TableName, TableStore } from '../store/table_store.ts';
import { type History, packRows, recordsOf } from './history.ts';
import { ALL_KEYS, keyAfter } from './key_range.ts';
import type { HistoryRecord, KeyVersion } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';
import { batchesOf } from './version_batches.ts';
import { encodeVersion, isKeyRecord } from './version_codec.ts';

/** The revisions at the time when the snapshot was opened. */
export interface SnapshotPoint {
  readonly revision: number;
  readonly compactRevision: number;
  /** Whether all members know the table revision: not after a downgrade, which may come later. */
  readonly knowsInfos: () => boolean;
}

/**
 * All rows of the state at the revision at which the snapshot was opened, read lazily while later
 * commands run: for a key that has changed since, the version of that time is read from history.
 * Compaction must pause meanwhile.
 */
export function* rowsAt(
  mvcc: Mvcc,
  store: TableStore,
  at: SnapshotPoint,
  captured: readonly (readonly [TableName, Row])[],
  overlays: readonly SnapshotOverlay[],
): Generator<readonly [TableName, Row]> {
  yield* captured;
  for (const overlay of overlays) yield* overlay.rows();
  yield* keyRows(mvcc, at);
  yield* historyRows(mvcc.history, store, at.revision);
  if (!at.knowsInfos()) return;
  for (const row of mvcc.infos.rowsTo(at.revision)) yield ['revision', row];
}

/** The tables kv and dead. A scan must not span a change, so each page is a scan of its own. */
function* keyRows(
  mvcc: Mvcc,
  { revision, compactRevision }: SnapshotPoint,
): Generator<readonly [TableName, Row]> {
  let range: KeyRange = ALL_KEYS;
  for (;;) {
    const wanted = limits.scanPageRowsMax;
    const [batch = []] = batchesOf(mvcc.newestOfAll(range, false, wanted), wanted);
    if (batch.length === 0) return;
    const versions = mvcc.versionsAt(batch, revision);
    const page: (readonly [TableName, Row])[] = [];
    let last = range.start;
    let bytes = 0;
    for (const { key } of batch) {
      last = key;
      const version: KeyVersion | null = versions.next().value;
      if (version === null || (version.deleted && version.modRevision <= compactRevision)) continue;
      const value = encodeVersion(version);
      page.push([version.deleted ? 'dead' : 'kv', { key, value }]);
      bytes += key.length + value.length;
      if (bytes >= limits.scanPageBytes) break;
    }
    range = { start: keyAfter(last), end: null };
    yield* page;
  }
}

/**
 * The table history, with complete records. A row may have grown since, so it is cut after the
 * revision.
 */
function* historyRows(
  history: History,
  store: TableStore,
  revision: number,
): Generator<readonly [TableName, Row]> {
  let start: Uint8Array = new Uint8Array(0);
  for (;;) {
    const row: Row | undefined = store.scan('history', { start, end: null }, 1)[0];
    if (row === undefined) return;
    const records = recordsOf(row.value);
    const kept = records.filter((record) => record.revision <= revision);
    if (kept.length === records.length && !kept.some(isKeyRecord)) yield ['history', row];
    else for (const packed of completeRows(history, kept)) yield ['history', packed];
    if (kept.length < records.length) return;
    start = keyAfter(row.key);
  }
}

/** Reads the large versions one after the other, because a row may refer to many. */
function* completeRows(history: History, records: readonly HistoryRecord[]): Generator<Row> {
  let open: HistoryRecord[] = [];
  let bytes = 0;
  for (const record of records) {
    const whole = history.complete(record);
    open.push(whole);
    bytes += whole.body.length;
    if (bytes < limits.historyRowBytes) continue;
    yield* packRows(open);
    open = [];
    bytes = 0;
  }
  yield* packRows(open);
}
