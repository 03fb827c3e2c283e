import type { MemoryBudget } from './memory.ts';

const KiB = 1024;
const MiB = 1024 * KiB;

/** How much of the disk the log may take. */
export interface LogBudget {
  /** Beyond this size a member drops its oldest entries, however few the entries are. */
  readonly bytesMax: number;
  /**
   * The same while the member sends a snapshot, whose receiver needs the entries after it. If these
   * grow larger than any state, a newer snapshot is the shorter way.
   */
  readonly transferBytesMax: number;
  /** One segment. The log shrinks by whole segments, so most of it stays for slow followers. */
  readonly segmentBytes: number;
}

/** The log has room for two of the largest requests, so that a lag of one needs no snapshot. */
const LOG_BYTES_MIN = 4 * MiB;
const LOG_BYTES_MAX = 256 * MiB;
/** Writes that a leader has accepted but not committed: no quota has counted them yet. */
const UNCOMMITTED_BYTES_MAX = 64 * MiB;
/** Smaller flushes would write the rows of hot keys too often. */
const FLUSH_BYTES_MIN = 256 * KiB;

export function logBudget(quotaBytes: number): LogBudget {
  const bytesMax = Math.min(Math.max(Math.ceil(quotaBytes / 2), LOG_BYTES_MIN), LOG_BYTES_MAX);
  return { bytesMax, transferBytesMax: bytesMax + quotaBytes, segmentBytes: bytesMax / 8 };
}

/** Lowers the limits on what goes from memory to the disk, so that it is small beside the quota. */
export function withinQuota(memory: MemoryBudget, quotaBytes: number): MemoryBudget {
  const flushBytes = Math.max(Math.ceil(quotaBytes / 16), FLUSH_BYTES_MIN);
  return {
    ...memory,
    overlayBytesMax: Math.min(memory.overlayBytesMax, flushBytes),
    idempotencyBytesMax: Math.min(memory.idempotencyBytesMax, Math.ceil(quotaBytes / 32)),
    uncommittedBytesMax: Math.min(memory.uncommittedBytesMax, uncommittedBytesMax(quotaBytes)),
  };
}

/**
 * The most bytes that the files of a member take, with SQLite's journal:
 *
 *  - four times the quota: the state; the compacted versions that a reader holds; a snapshot that
 *    the member receives, or the entries behind one that it sends; and the tombstones and the
 *    journal of a deletion of all keys;
 *  - twice the log, which the member compacts only after the state is durable;
 *  - six times the uncommitted writes. They can exceed the quota before the alarm stops them, and
 *    are then in the log, in both copies of the state and in the journal.
 */
export function diskBytesMax(quotaBytes: number): number {
  return 4 * quotaBytes + 2 * logBudget(quotaBytes).bytesMax + 6 * uncommittedBytesMax(quotaBytes);
}

function uncommittedBytesMax(quotaBytes: number): number {
  return Math.min(logBudget(quotaBytes).bytesMax, UNCOMMITTED_BYTES_MAX);
}

export const diskLimits = {
  /**
   * How many times its quota the state may take while a snapshot, a backup or a hash keeps
   * compacted versions. Only their removal shows how large they are.
   */
  heldSizeFactor: 2,
  /** A transfer starts over at this size, which leaves room for writes during the removal. */
  transferSizeFactor: 1.5,
  /**
   * Rows (batches) in one log segment. A segment is a table of its own, because dropping a table
   * costs no rows.
   */
  logSegmentRows: 4_096,
  /**
   * The rows that a sleeping member leaves its next instance to read, to measure the log. A written
   * row costs as much as a thousand that are read, so the member does not save before every sleep.
   */
  wakeRowsMax: 24,
  /**
   * The same for the entries to apply again: about 25 lone puts. It counts every lookup, although
   * most find no row and are free.
   */
  replayRowsMax: 160,
  /**
   * The reserve of a database (storage/reserve.ts): room for a few flushes. It grows by some rows
   * with each compaction of the log, and is complete well before the 1 GB of the Free plan.
   */
  reserveFromBytes: 256 * MiB,
  reserveBytes: 24 * MiB,
  reserveRowBytes: 1.5 * MiB,
  reserveRowsPerStep: 4,
  /** The pause before a member starts again after the storage has refused its start. */
  storageRetryMs: 1_000,
} as const;
