/**
 * The messages between the members of a consensus group. Plain data: the transport encodes it, and
 * the simulator drops, delays and repeats it.
 */

/**
 * A member's id: 16 lower-case hexadecimal digits (an unsigned 64-bit integer), so that string
 * order is id order.
 */
export type MemberId = string;

/** What an entry contains. The core decodes only configuration changes. */
export const EntryKind = { normal: 0, confChange: 1 } as const;
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind];

/** An entry of the log. `data` is opaque to the core, and empty in the entry that opens a term. */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

/**
 * A voting configuration. In a joint phase `votersOutgoing` is not empty, and both halves must
 * agree (thesis §4.3).
 */
export interface ConfState {
  readonly voters: readonly MemberId[];
  readonly votersOutgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  /** Voters of the outgoing half that become learners when the joint phase ends. */
  readonly learnersNext: readonly MemberId[];
  /** The leader ends the joint phase without a further proposal. */
  readonly autoLeave: boolean;
}

/** Identifies the state after `index`, where a snapshot ends and a compacted log begins. */
export interface SnapshotMeta {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: number;
  /**
   * Numbers the instances of the sender. The platform may leave a replaced instance of an object
   * running for a while: receivers drop messages with an epoch below the highest that they have
   * seen.
   */
  readonly epoch: number;
}

/** Entries after (prevIndex, prevTerm); a heartbeat or probe when there are none. Thesis §3.5. */
export interface AppendRequest extends Envelope {
  readonly type: 'append';
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly entries: readonly Entry[];
  readonly commit: number;
  /**
   * Numbers the rounds of heartbeats. A response confirms the reads that arrived before the round.
   */
  readonly round: number;
  /** The leader has nothing to do and falls silent; the follower stops its election timer. */
  readonly quiesce: boolean;
  /** Beside `quiesce`: see `wakeAfterMs` in options.ts. */
  readonly wakeAfterMs?: number | undefined;
  /** The leader's reads wait for each `reportedIndex`. Leaders before 0.5.0 do not say so. */
  readonly heedsReports?: boolean;
}

/** A message by which a follower confirms reads of its leader. */
interface Confirmation extends Envelope {
  /**
   * With the sender's help, followers may have committed up to here: see quorum_read.ts. A member
   * before 0.5.0 does not say, and an earlier instance of it may have helped with any entry.
   */
  readonly reportedIndex?: number | undefined;
}

export interface AppendReply extends Confirmation {
  readonly type: 'appendReply';
  readonly round: number;
  readonly accepted: boolean;
  /**
   * If accepted, the last durable index that matches the leader's log. If rejected, the `prevIndex`
   * that did not match.
   */
  readonly index: number;
  /** If rejected, where the logs may still match (thesis §3.5, end). */
  readonly hintIndex: number;
  readonly hintTerm: number;
  /** Clients watch at the sender, so it wants to learn of every commit at once. */
  readonly hasWatchers: boolean;
}

export interface VoteRequest extends Envelope {
  readonly type: 'vote';
  /** A pre-vote: would you vote for me in `term`? It changes nothing durable (thesis §9.6). */
  readonly pre: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The leader asked for this election, so voters do not protect it (thesis §3.10). */
  readonly transfer: boolean;
}

export interface VoteReply extends Envelope {
  readonly type: 'voteReply';
  readonly pre: boolean;
  readonly granted: boolean;
}

/** The leader hands over its leadership: start an election now. */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeoutNow';
}

/**
 * Tells a peer to install the staged snapshot. Its bytes travel separately, in bounded chunks,
 * under the name `transferId`.
 */
export interface InstallSnapshot extends Envelope {
  readonly type: 'snapshot';
  readonly snapshot: SnapshotMeta;
  readonly transferId: string;
  readonly round: number;
}

/** Asks the leader for a read index. `id` rises with each request of an instance. */
export interface ReadRequest extends Confirmation {
  readonly type: 'read';
  readonly id: number;
}

export interface ReadReply extends Envelope {
  readonly type: 'readReply';
  readonly id: number;
  /** Null: the receiver does not lead, so it cannot confirm the read; the sender must retry. */
  readonly index: number | null;
}

/** Asks where the log of a voter ends, for a read without the leader: see quorum_read.ts. */
export interface QuorumReadRequest extends Envelope {
  readonly type: 'quorumRead';
  readonly id: number;
}

export interface QuorumReadReply extends Envelope {
  readonly type: 'quorumReadReply';
  readonly id: number;
  readonly lastIndex: number;
  /** The sender follows in the term of the request, and has that term's log on disk up to here. */
  readonly durableIndex?: number | undefined;
}

/** Proposals of another member's clients, in order. Only the leader takes them. */
export interface ProposeRequest extends Envelope {
  readonly type: 'propose';
  readonly proposals: readonly Uint8Array[];
}

/**
 * A request for the leader follows as soon as the sender has written its epoch. A leader that was
 * evicted uses that time for its election.
 */
export interface WakeNotice extends Envelope {
  readonly type: 'wake';
}

/**
 * Tells a follower that the proposals which it forwarded are committed, and with them the log up to
 * `commit`, which matches the leader's. It saves an append and its acknowledgement; the heartbeat
 * of etcd-io/raft carries the same index.
 */
export interface CommitNotice extends Envelope {
  readonly type: 'commit';
  readonly commit: number;
}

/** Asks the leader to transfer its leadership to `transferee`. */
export interface TransferRequest extends Envelope {
  readonly type: 'transfer';
  readonly transferee: MemberId;
}

/**
 * What the sender knows of the receiver's log and epoch contradicts what the receiver has sent. The
 * receiver compares it with its rows (storage_loss.ts).
 */
export interface LossNotice extends Envelope {
  readonly type: 'lossNotice';
  /** The latest epoch of the receiver that the sender has seen; 0: none. */
  readonly knownEpoch: number;
  /**
   * The receiver acknowledged the leader's log up to here, and rejected it later; 0: it did not.
   */
  readonly match: number;
  /** Where the leader's log ended when the receiver claimed more; else the largest number. */
  readonly lastIndex: number;
  /** The term of the entry at `match`; 0: the leader has compacted it. */
  readonly matchTerm: number;
}

/**
 * Shows that a peer has lost data, or holds data that others lost. It stays true, however late it
 * arrives.
 */
export type LossProof = Pick<LossNotice, 'match' | 'matchTerm' | 'lastIndex'>;

export type Message =
  | AppendRequest
  | AppendReply
  | VoteRequest
  | VoteReply
  | TimeoutNow
  | InstallSnapshot
  | ReadRequest
  | ReadReply
  | QuorumReadRequest
  | QuorumReadReply
  | ProposeRequest
  | WakeNotice
  | CommitNotice
  | TransferRequest
  | LossNotice;
