import { limits } from '../../../shared/config.ts';
import type { SnapshotRow } from '../snapshot.ts';
import type { SnapshotOverlay } from '../snapshot_overlay.ts';
import type { Row, TableName, TableStore } from '../store/table_store.ts';
import { type History, packRows, recordsOf } from './history.ts';
import { ALL_KEYS, keyAfter } from './key_range.ts';
import type { HistoryRecord } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';
import { scanVersions } from './scan.ts';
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
  meta: Row,
  overlay: SnapshotOverlay,
): Generator<SnapshotRow> {
  yield ['meta', meta];
  yield* overlay.rows();
  yield* keyRows(mvcc, at);
  yield* pausing(mvcc, historyRows(mvcc.history, store, at.revision));
  if (!at.knowsInfos()) return;
  for (const row of mvcc.infos.rowsTo(at.revision)) yield* pausing(mvcc, [['revision', row]]);
}

function* pausing({ budget }: Mvcc, rows: Iterable<SnapshotRow>): Generator<SnapshotRow> {
  for (const row of rows) {
    yield row;
    if (budget.isSpent) yield null;
  }
}

/** The tables kv and dead. */
function* keyRows(
  mvcc: Mvcc,
  { revision, compactRevision }: SnapshotPoint,
): Generator<SnapshotRow> {
  const rows: SnapshotRow[] = [];
  const scan = { range: ALL_KEYS, revision, withTombstones: true };
  const slices = scanVersions(mvcc, scan, (version) => {
    if (version.deleted && version.modRevision <= compactRevision) return true;
    const row = { key: version.key, value: encodeVersion(version) };
    rows.push([version.deleted ? 'dead' : 'kv', row]);
    // The receiver writes the row.
    mvcc.budget.chargeRows(1, row.value.length);
    return true;
  });
  for (const _ of slices) {
    yield* rows.splice(0);
    // A new chunk may have begun among these rows.
    if (mvcc.budget.isSpent) yield null;
  }
  yield* rows;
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
