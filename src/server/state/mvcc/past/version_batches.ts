import { limits } from '../../../../shared/config.ts';
import { compareBytes } from '../../../../shared/lib/bytes.ts';
import { type KeyVersion, sizeOf } from '../key_version.ts';

/** Keys in the first group whose reader wants an unknown number, or more than it said. */
const FEW = 8;

/** A batch reads each row of history once, so it may have as many keys as so many pages. */
const PAGES = 4;

/**
 * Groups of keys, bounded in rows and bytes. The first one is as large as the reader wants. It may
 * need some more, because keys that were created later do not count.
 * @param revision a group with keys that have changed since may be larger
 */
export function* batchesOf(
  versions: Iterable<KeyVersion>,
  wanted = FEW,
  revision = Number.POSITIVE_INFINITY,
): Generator<KeyVersion[]> {
  let batch: KeyVersion[] = [];
  let [bytes, changed, left, rowsMax] = [0, 0, wanted, wanted];
  for (const version of versions) {
    batch.push(version);
    bytes += sizeOf(version);
    if (version.modRevision > revision) changed++;
    const pageRows = limits.scanPageRowsMax * (PAGES * changed > batch.length ? PAGES : 1);
    if (batch.length < Math.min(rowsMax, pageRows) && bytes < limits.scanPageBytes) continue;
    left -= batch.length;
    yield batch;
    batch = [];
    [bytes, changed] = [0, 0];
    rowsMax = left > 0 ? left : FEW - 3 * left;
  }
  if (batch.length > 0) yield batch;
}

/** Merges two lists in key order. A tombstone replaces the other list's version of its key. */
export function* mergeByKey(
  tombstones: Iterator<KeyVersion>,
  others: Iterable<KeyVersion>,
  reverse = false,
): Generator<KeyVersion> {
  const sign = reverse ? -1 : 1;
  let next = tombstones.next();
  for (const version of others) {
    let order = 1;
    for (; !next.done; next = tombstones.next()) {
      order = sign * compareBytes(next.value.key, version.key);
      if (order >= 0) break;
      yield next.value;
    }
    if (order !== 0) yield version;
  }
  for (; !next.done; next = tombstones.next()) yield next.value;
}
