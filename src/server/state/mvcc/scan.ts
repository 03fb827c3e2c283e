import { equalBytes } from '../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { KeyRange } from '../store/table_store.ts';
import { keyAfter } from './key_range.ts';
import type { KeyVersion } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';
import type { CutPage } from './page_counts.ts';
import { visitPastVersions } from './past/past_versions.ts';
import { TombstoneSearch } from './past/tombstone_search.ts';
import { batchesOf, mergeByKey } from './past/version_batches.ts';

/**
 * Reads of a range at a fixed revision, in slices. Commands may run in a pause, so each slice opens
 * its own scan of the tables. The caller keeps compaction from passing the revision.
 */

export interface Scan {
  readonly range: KeyRange;
  readonly revision: number;
  readonly reverse?: boolean;
  /** The approximate number of versions that the caller will read. */
  readonly wanted?: number;
  /** The caller also gets the deletions, as far as they are not removed. */
  readonly withTombstones?: boolean;
  /** The caller only counts, so any live version of a key will do. */
  readonly onlyCounts?: boolean;
}

/** @returns whether the scan goes on */
type Visit = (version: KeyVersion) => boolean;

/** Visits the version that each key had at the revision, in key order. */
export function* scanVersions(mvcc: Mvcc, scan: Scan, visit: Visit): Sliced<void> {
  let search: TombstoneSearch | null = null;
  for (let rest = scan; ; ) {
    if (search === null && lacksTombstones(mvcc, rest)) {
      search = new TombstoneSearch(mvcc, rest.range, scan.revision, scan.reverse);
    }
    let last: Uint8Array | null;
    if (scan.revision >= mvcc.currentRevision && !scan.withTombstones) {
      last = scanPresent(mvcc, rest, visit);
    } else last = yield* scanPast(mvcc, rest, visit, search);
    if (last === null) return;
    if (search?.lastKey && equalBytes(last, search.lastKey)) search = null;
    const { start, end } = rest.range;
    rest = { ...scan, range: scan.reverse ? { start, end: last } : { start: keyAfter(last), end } };
    if (mvcc.budget.isSpent) yield;
  }
}

/** Whether the scan may need a tombstone that only history has. */
function lacksTombstones(mvcc: Mvcc, { range, revision }: Scan): boolean {
  if (revision >= mvcc.unindexedRevision) return false;
  const isOneKey = range.end !== null && equalBytes(range.end, keyAfter(range.start));
  const live = isOneKey ? mvcc.summary(range.start) : null;
  if (live !== null && live.createRevision <= revision) return false;
  return mvcc.counts.mayHaveDeleted(revision, range);
}

/** @returns the key behind which the scan continues; null at its end */
function scanPresent(mvcc: Mvcc, scan: Scan, visit: Visit): Uint8Array | null {
  for (const version of mvcc.kv.scan(scan.range, scan.reverse, scan.wanted)) {
    if (!visit(version)) return null;
    mvcc.budget.chargeObjects(1);
    if (mvcc.budget.isSpent) return version.key;
  }
  return null;
}

function* scanPast(
  mvcc: Mvcc,
  scan: Scan,
  visit: Visit,
  search: TombstoneSearch | null,
): Sliced<Uint8Array | null> {
  const { revision, reverse, wanted, withTombstones, onlyCounts } = scan;
  const found = search && (yield* search.find(scan.range));
  const { range } = search ?? scan;
  const indexed =
    withTombstones || mvcc.counts.mayHaveDeleted(revision, range)
      ? mvcc.newestOfAll(range, reverse, wanted)
      : mvcc.kv.scan(range, reverse, wanted);
  const newest = found ? mergeByKey(found.values(), indexed, reverse) : indexed;
  // A live key has existed since its creation, however often it has changed.
  const willDo = ({ deleted, createRevision, modRevision }: KeyVersion) =>
    (onlyCounts && !deleted ? createRevision : modRevision) <= revision;
  const visitLive: Visit = (version) => (version.deleted && !withTombstones) || visit(version);
  const end = search?.lastKey ?? null;
  for (const batch of batchesOf(newest, wanted)) {
    const last = batch.at(-1)?.key ?? end;
    const visiting = visitPastVersions(mvcc, batch, revision, willDo, visitLive);
    const first = visiting.next();
    if (!first.done) {
      yield;
      return (yield* visiting) ? last : null;
    }
    if (!first.value) return null;
    mvcc.budget.chargeObjects(batch.length);
    if (mvcc.budget.isSpent) return last;
  }
  return end;
}

/** The live version of one key at a revision. */
export function* versionAt(
  mvcc: Mvcc,
  key: Uint8Array,
  revision: number,
): Sliced<KeyVersion | null> {
  const found: KeyVersion[] = [];
  const range = { start: key, end: keyAfter(key) };
  yield* scanVersions(mvcc, { range, revision, wanted: 1 }, (version) => {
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
  yield* scanVersions(mvcc, { range: rest, revision, onlyCounts: true }, () => ++total > 0);
  return total;
}

/** {@link countKeys} for the range of a page. */
export function* countForPage(mvcc: Mvcc, page: CutPage): Sliced<number> {
  const count = mvcc.pageCounts.recall(page) ?? (yield* countKeys(mvcc, page.range, page.revision));
  // The running command may still add to its own revision, or fail.
  if (page.revision <= mvcc.revision) mvcc.pageCounts.remember(page, count);
  return count;
}
