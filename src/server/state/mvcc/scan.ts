import { limits } from '../../../shared/config.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { KeyRange } from '../store/table_store.ts';
import { isInRange, keyAfter, rangeBehind } from './key_range.ts';
import type { KeyVersion, Need } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';
import type { CutPage } from './page_counts.ts';
import { NewestVersions } from './past/newest_versions.ts';
import { type Past, PastVersions } from './past/past_versions.ts';
import { batchesOf } from './past/version_batches.ts';
import { decodeRecord } from './version_codec.ts';

/**
 * Reads of a range at a fixed revision, in slices. Commands may run in a pause. The batch of keys
 * that a scan holds stays valid, but behind it the scan opens the tables again. The caller keeps
 * compaction from passing the revision.
 */

export interface Scan extends Past {
  readonly range: KeyRange;
  /** The approximate number of versions that the caller will read. */
  readonly wanted?: number;
  /** What the caller needs of a large version, judged by key and revision. By default all. */
  readonly needOf?: (version: KeyVersion) => Need;
}

/** A scan reads at least so much of each key. */
const SCANNED_KEY_BYTES = 64;

/** @returns whether the scan goes on */
type Visit = (version: KeyVersion) => boolean;

/** Visits the version that each key had at the revision, in key order. */
export function* scanVersions(mvcc: Mvcc, scan: Scan, visit: Visit): Sliced<void> {
  const newest = new NewestVersions(mvcc, scan);
  let { range: rest, wanted } = scan;
  for (;;) {
    const { versions, lastKey } = yield* newest.open(rest, wanted);
    let last = lastKey;
    for (const batch of batchesOf(versions, wanted, scan.revision)) {
      if (wanted !== undefined) wanted = Math.max(1, wanted - batch.length);
      const visiting = visitBatch(mvcc, scan, batch, visit);
      const first = visiting.next();
      if (!first.done) yield;
      if (!(first.done ? first.value : yield* visiting)) return;
      const { key } = batch.at(-1) as KeyVersion;
      const hasBetterWay = newest.hasPassed(batch, rangeBehind(key, rest, scan.reverse));
      if (first.done && !hasBetterWay && !isSpent(mvcc)) continue;
      last = key;
      break;
    }
    if (last === null) return;
    rest = rangeBehind(last, rest, scan.reverse);
    if (isSpent(mvcc)) yield;
  }
}

function isSpent(mvcc: Mvcc): boolean {
  return mvcc.budget.isSpent;
}

/** @param batch the newest versions of some keys @returns false once a visit does */
function* visitBatch(mvcc: Mvcc, scan: Scan, batch: KeyVersion[], visit: Visit): Sliced<boolean> {
  const { revision, withTombstones, needOf = () => 'value' } = scan;
  const hasChanged = batch.some(({ modRevision }) => modRevision > revision);
  const past = hasChanged ? yield* PastVersions.of(mvcc, batch, scan) : null;
  mvcc.budget.chargeObjects(batch.length);
  for (let versions = past ? yield* past.next() : batch; versions; ) {
    const read = mvcc.values.reader(versions, needOf);
    let isFirst = true;
    for (const version of versions) {
      if (version.deleted && !withTombstones) continue;
      if (!isFirst && isSpent(mvcc)) yield;
      isFirst = false;
      if (!visit(read(version))) return false;
    }
    versions = past && (yield* past.next());
  }
  return true;
}

/** The live version of one key at a revision. */
export function* versionAt(
  mvcc: Mvcc,
  key: Uint8Array,
  revision: number,
  need: Need,
): Sliced<KeyVersion | null> {
  const found: KeyVersion[] = [];
  const range = { start: key, end: keyAfter(key) };
  yield* scanVersions(mvcc, { range, revision, wanted: 1, needOf: () => need }, (version) => {
    found.push(version);
    return false;
  });
  return found[0] ?? null;
}

/** The number of live keys of the range at a revision. */
export function* countKeys(mvcc: Mvcc, range: KeyRange, revision: number): Sliced<number> {
  const { counts, budget, kv } = mvcc;
  const growthIn = (part: KeyRange) =>
    revision < mvcc.currentRevision ? counts.growthSince(revision, part) : 0;
  let [total, rest] = [0, range];
  while (growthIn(rest) !== null) {
    const { count, next } = counts.count(rest, (part) => kv.countFirst(part, budget.countableRows));
    total += count - (growthIn({ start: rest.start, end: next ?? rest.end }) ?? 0);
    if (next === null) return total;
    rest = { start: next, end: range.end };
    yield;
  }
  const byHistory = yield* countByHistory(mvcc, rest, revision);
  if (byHistory !== null) return total + byHistory;
  const scan: Scan = { range: rest, revision, onlyCounts: true, needOf: () => 'key' };
  yield* scanVersions(mvcc, scan, () => ++total > 0);
  return total;
}

/**
 * For a revision whose growths memory has forgotten: takes back those that history has.
 * @returns null if that would read more than a scan of the keys
 */
function* countByHistory(mvcc: Mvcc, range: KeyRange, revision: number): Sliced<number | null> {
  const { history, budget, counts, revision: latest } = mvcc;
  const isNear = latest > revision && latest - revision < counts.total;
  if (!isNear || counts.growthSince(latest, range) === null) return null;
  let count = yield* countKeys(mvcc, range, latest);
  let leftBytes = count * SCANNED_KEY_BYTES;
  if (leftBytes < limits.historyRowBytes / 2) return null;
  for (let next = { revision: revision + 1, sub: 0 }; ; yield) {
    let [bytes, isPaused] = [0, false];
    for (const record of history.from(next.revision, next.sub)) {
      if (record.revision > latest) break;
      const change = decodeRecord(record);
      if (isInRange(change.key, range)) {
        if (change.deleted) count++;
        else if (mvcc.values.read(change, 'head').version === 1) count--;
        if (change.isApart) leftBytes -= SCANNED_KEY_BYTES;
      }
      next = { revision: record.revision, sub: record.sub + 1 };
      budget.chargeObjects(1);
      bytes += record.body.length;
      if (bytes > leftBytes) return null;
      // The next slice reads the current row again, so each one passes at least a row.
      isPaused = isSpent(mvcc) && bytes >= limits.historyRowBytes;
      if (isPaused) break;
    }
    if (!isPaused) return count;
    leftBytes -= bytes;
  }
}

/** {@link countKeys} for the range of a page. */
export function* countForPage(mvcc: Mvcc, page: CutPage): Sliced<number> {
  const count = mvcc.pageCounts.recall(page) ?? (yield* countKeys(mvcc, page.range, page.revision));
  // The running command may still add to its own revision, or fail.
  if (page.revision <= mvcc.revision) mvcc.pageCounts.remember(page, count);
  return count;
}
