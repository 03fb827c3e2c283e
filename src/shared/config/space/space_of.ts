import { limits } from '../../config.ts';

/** What a member knows of its size. A caller leaves out what its question does not depend on. */
export interface Sizes {
  /** What the database can take before its headroom; below zero it is in the headroom. */
  readonly roomBytes: number;
  /** Of the state, which the quota limits. */
  readonly sizeBytes?: number;
  /** A reader keeps compacted versions. */
  readonly isCompactionHeld?: boolean;
  /** An earlier release has staged the state, which is larger until its large values are moved. */
  readonly isShrinking?: boolean;
  /** What only the next write lets a compaction remove. It costs rows, so it is asked for late. */
  readonly stuckBytes?: () => number;
}

/** The quota, and what the member's own writes do with it. */
export interface QuotaUse {
  readonly quotaBytes?: number;
  /** Of the writes in flight. */
  readonly pendingBytes?: number;
  /** Writes no longer wait for the compaction that makes room. */
  readonly isOverdue?: boolean;
}

/** What a member of these sizes may do. Every threshold of space is here. */
export function spaceOf(sizes: Sizes, use: QuotaUse = {}) {
  const { roomBytes, sizeBytes = 0 } = sizes;
  const { quotaBytes = limits.stateBytesMax, pendingBytes = 0 } = use;
  const held = sizes.isCompactionHeld ? limits.heldSizeFactor : 1;
  const lowBytes = limits.alarmFreeShare * quotaBytes;
  let quotaRoom = (sizes.isShrinking ? limits.unmovedSizeFactor : held) * quotaBytes - sizeBytes;
  if (quotaRoom < lowBytes) quotaRoom += sizes.stuckBytes?.() ?? 0;
  const freeBytes = Math.min(quotaRoom, roomBytes);
  const overdraft = use.isOverdue ? limits.reclaimOverdraft * quotaBytes : 0;
  const admitted = Math.min(quotaRoom + overdraft, roomBytes);
  return {
    /** What is left for keys and leases, and whether the quota or the database limits it. */
    freeBytes,
    isQuotaNearer: quotaRoom <= roomBytes,
    /** A write that costs less is proposed at once. */
    admittedBytes: pendingBytes < admitted ? admitted : 0,
    /** What must be freed before the member stops warning its operator; at most 0 if nothing. */
    lackingBytes: limits.warningFreeShare * (sizeBytes + freeBytes) - freeBytes,
    /** A write that does not fit raises the alarm. */
    raisesAlarm: freeBytes < lowBytes,
    /** The member drops the rows on which no result depends, and stops the cluster's writes. */
    isFull: roomBytes < 0,
    /** For work that frees space in the end. A deleted key goes to the log and to history. */
    mayFree: roomBytes + limits.deletionHeadroomBytes > 2 * pendingBytes,
    keepsReserve: roomBytes >= 0 && sizeBytes < quotaBytes,
    growsReserve: roomBytes > limits.reserveBytes && sizeBytes < quotaBytes,
    /** A second copy of the state fits, with changes that take half of its size again. */
    fitsCopy: roomBytes > 1.5 * sizeBytes,
    /** Snapshots for members and replicas end, before a write finds the quota full. */
    endsTransfers: held > 1 && sizeBytes > limits.transferSizeFactor * quotaBytes,
  };
}

/** The last bytes of a database with this limit, which keys and leases leave free. */
export function headroomOf(bytesMax: number): number {
  return Math.min(limits.headroomBytes, limits.headroomShareMax * bytesMax);
}

/** The size up to which a restore may fill such a database. */
export function restoredBytesMax(bytesMax: number): number {
  return Math.floor(bytesMax - limits.restoreHeadroomShare * headroomOf(bytesMax));
}

export type Space = ReturnType<typeof spaceOf>;
