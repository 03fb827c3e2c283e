import type { KvHash } from './mvcc/kv_hash.ts';
import type { SnapshotPlace } from './snapshot.ts';

/** The read-only views of the state machine. */

/** A consistent snapshot of the state, read while later commands run. */
export interface OpenSnapshot extends SnapshotPlace {
  /** Whether a full database has closed it. Ask before each chunk. */
  isCanceled(): boolean;
  /** The next chunk, or null after the last. @throws SnapshotClosedError */
  next(): Uint8Array | null;
  /** Allows compaction to continue. */
  close(): void;
}

/** A hash that is computed in slices. */
export interface OpenHash {
  /** Does a bounded part of the work; null while more is left. */
  next(): KvHash | null;
  /** Allows compaction to continue. */
  close(): void;
}

/** A lease, or the deadline of a key. */
export interface LeaseInfo {
  readonly ttl: bigint;
  readonly grantedTtl: bigint;
  /** Only if the lease is the deadline of a key. */
  readonly deadlineMs?: number;
}

export interface StateStatus {
  /** The size of the state's tables. */
  readonly dbSizeBytes: number;
  /** The same value, because the platform does not count free pages. */
  readonly dbSizeInUseBytes: number;
  readonly unflushedBytes: number;
  readonly unflushedCommands: number;
  readonly keyCount: number;
  /** Readers of a fixed revision: open snapshots and hashes. */
  readonly openReads: number;
  /** Versions that compaction has removed since this instance started. */
  readonly compactedVersions: number;
}
