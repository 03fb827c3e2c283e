import { limits } from '../../../../shared/config.ts';
import { compareBytes } from '../../../../shared/lib/bytes.ts';
import { type KeyVersion, sizeOf } from '../key_version.ts';

/** Keys in the first group whose reader wants an unknown number, or more than it said. */
const FEW = 8;

/**
 * Groups of keys, bounded in rows and bytes. The first one is as large as the reader wants. It may
 * need some more, because keys that were created later do not count.
 */
export function* batchesOf(versions: Iterable<KeyVersion>, wanted = FEW): Generator<KeyVersion[]> {
  let batch: KeyVersion[] = [];
  let bytes = 0;
  let rowsMax = Math.min(wanted, limits.scanPageRowsMax);
  let isFirst = wanted < limits.scanPageRowsMax;
  for (const version of versions) {
    batch.push(version);
    bytes += sizeOf(version);
    if (batch.length < rowsMax && bytes < limits.scanPageBytes) continue;
    yield batch;
    batch = [];
    bytes = 0;
    rowsMax = isFirst ? FEW : Math.min(4 * rowsMax, limits.scanPageRowsMax);
    isFirst = false;
  }
  yield batch;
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
