import type { Entry, MemberId, SnapshotMeta } from './message.ts';
import type { HardState } from './ready.ts';

/**
 * Reads older entries back from disk when a peer needs them. Synchronous, as the storage of a
 * Durable Object is. The raft node writes, as `Ready.persist` describes.
 */
export interface LogReader {
  /** Entries in [low, high): at least one, then as many as fit in `bytesMax`. All are durable. */
  entries(low: number, high: number, bytesMax: number): readonly Entry[];
  /** The term of a durable entry that is not compacted, or of the compaction point itself. */
  term(index: number): number;
}

/** What a member reads from its rows when it starts. */
export interface InitialState {
  readonly hardState: HardState;
  /** The compaction point: the log holds the entries after it. Index 0 and term 0 in a new log. */
  readonly snapshot: SnapshotMeta;
  readonly lastIndex: number;
  /** A lower bound of the commit index, saved with the last rows. */
  readonly commit: number;
  /** The last entry in the durable state. Committed entries after it are emitted again. */
  readonly applied: number;
  /** The configuration as of `applied`, and the entry that made it current (default: `applied`). */
  readonly confState: SnapshotMeta['confState'];
  readonly confIndex?: number;
  /** As of `applied`, this member has been removed. Default: false. */
  readonly removed?: boolean;
  /** The number of this instance, raised durably before its first message. */
  readonly epoch: number;
  /** The leader of the term in `hardState`, if an earlier instance recorded it. */
  readonly leader?: MemberId | null;
}
