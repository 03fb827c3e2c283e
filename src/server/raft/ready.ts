import type { Entry, MemberId, Message, SnapshotMeta } from './message.ts';

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';

/** What must be durable before the member sends messages that depend on it. */
export interface HardState {
  readonly term: number;
  readonly vote: MemberId | null;
}

/** Rows to write in one transaction. */
export interface PersistBatch {
  /** Returned as `{type: 'persisted'}` once the rows are durable. Rises by one for each batch. */
  readonly sequence: number;
  /** Null if unchanged. */
  readonly hardState: HardState | null;
  /** New entries, contiguous. They replace all entries on disk from the first one's index on. */
  readonly entries: readonly Entry[];
  /** Replace state, log and configuration by the staged snapshot; `entries` follow it. */
  readonly snapshot: { readonly meta: SnapshotMeta; readonly transferId: string } | null;
  /** The current commit index, saved with the rows as a hint. */
  readonly commit: number;
}

/** A read that cannot be served now. */
export interface ReadFailure {
  readonly id: number;
  readonly reason: 'noLeader' | 'leaderChanged';
}

/**
 * What the raft node must do after a step, in this order: send `messages`, write `persist`, apply
 * `committedEntries`; when the rows are durable, send `messagesAfterAppend` and report `persisted`.
 * The order is what makes the members' promises durable (docs/internals/consensus.md).
 */
export interface Ready {
  /** May leave before anything is durable: a leader's appends and heartbeats, reads, proposals. */
  readonly messages: readonly Message[];
  /** Null when nothing changed, so that an idle step writes no row. */
  readonly persist: PersistBatch | null;
  /**
   * Votes, most vote requests and append acknowledgements. They leave once `persist` is durable, or
   * the last batch before it if this one is null.
   */
  readonly messagesAfterAppend: readonly Message[];
  /** Contiguous entries, each emitted once per instance; bounded in bytes. */
  readonly committedEntries: readonly Entry[];
  readonly readStates: readonly { readonly id: number; readonly index: number }[];
  readonly readFailures: readonly ReadFailure[];
  /**
   * Proposals of this member that were not taken: there is no leader, or a transfer is under way.
   */
  readonly droppedProposals: readonly Uint8Array[];
  /** Peers whose next entries are compacted: they need a snapshot. */
  readonly snapshotTargets: readonly MemberId[];
  /** Null if unchanged. */
  readonly softState: SoftState | null;
  /** When the next tick is due; null when the member can sleep until something arrives. */
  readonly deadlineMs: number | null;
  /** More committed entries wait: apply these, then step again. */
  readonly hasMore: boolean;
}

export interface SoftState {
  readonly role: Role;
  readonly leader: MemberId | null;
  readonly term: number;
}
