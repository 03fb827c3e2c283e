import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import { attachmentRange, type Leases } from '../lease.ts';
import { keyRangeOf } from '../mvcc/key_range.ts';
import type { Budget } from '../store/budget.ts';
import type { RangePermissions } from './range_permissions.ts';

/** A user may have thousands of gaps. After so many, each query skips all that have no key. */
const SINGLE_GAPS_MAX = 4;
/** Up to so many keys of a lease are read faster than its gaps are searched. */
const SCANNED_KEYS_MAX = 16;

/** Whether all keys of a lease are permitted. It looks for one in the gaps between the ranges. */
export function coversLease(permitted: RangePermissions, leases: Leases, id: bigint): boolean {
  let gap = permitted.gapFrom(EMPTY_BYTES);
  for (let searched = 0; gap !== null; searched++) {
    const end = searched < SINGLE_GAPS_MAX ? gap.end : null;
    const key = leases.firstKeyIn(id, { start: gap.start, end });
    if (key !== null && !permitted.covers(keyRangeOf(key, EMPTY_BYTES))) return false;
    const reached = key ?? end;
    gap = reached && permitted.gapFrom(reached);
  }
  return true;
}

/** Whether the keys of all leases that clients have granted are permitted. */
export function* coversAllLeases(
  permitted: RangePermissions,
  leases: Leases,
  budget: Budget,
): Sliced<boolean> {
  let attachments = leases.attachments();
  let [current, scanned] = [0n, 0];
  for (let next = attachments.next(); !next.done; next = attachments.next()) {
    const { key, lease } = next.value;
    if (!permitted.covers(keyRangeOf(key, EMPTY_BYTES))) return false;
    scanned = lease === current ? scanned + 1 : 1;
    current = lease;
    if (scanned < SCANNED_KEYS_MAX && !budget.isSpent) continue;
    if (!coversLease(permitted, leases, lease)) return false;
    if (budget.isSpent) yield;
    attachments = leases.attachments(attachmentRange(lease).end);
  }
  return true;
}
