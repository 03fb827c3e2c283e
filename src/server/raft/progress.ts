/** What the leader knows of a peer's log, and how it replicates to it. */
import { assert } from '../../shared/lib/assert.ts';
import type { ConfState, LossProof } from './message.ts';

/**
 * - probe: the leader does not know where the logs match, and sends one append at a time.
 * - replicate: the logs match up to `match`; appends are pipelined within a window.
 * - snapshot: the peer needs compacted entries, and a snapshot is on its way.
 */
export type ReplicationState = 'probe' | 'replicate' | 'snapshot';

interface InflightAppend {
  readonly lastIndex: number;
  readonly sentMs: number;
  readonly bytes: number;
  /** These bytes and those that were in flight before them. */
  readonly queuedBytes: number;
}

/** A snapshot whose bytes the peer has received. The leader then asks the peer to install it. */
export interface StagedSnapshot {
  readonly index: number;
  readonly term: number;
  readonly transferId: string;
  readonly stagedMs: number;
  /** As of `index`. Kept here, because the log may be compacted before the peer installs it. */
  readonly confState: ConfState;
}

export class Progress {
  #match = 0;
  #next: number;
  #state: ReplicationState = 'probe';
  #inflight: InflightAppend[] = [];
  /** The leader's round when `match` last rose. */
  #matchRound = 0;
  #proof: LossProof | null = null;
  /** In state probe: an append is in flight, and the next one waits for its response. */
  probeSent = false;
  /** The highest commit index that the peer can have learned from what was sent. */
  commitSent = 0;
  /** Since when the peer has lacked a commit index; null: it has the latest. */
  commitPendingSinceMs: number | null = null;
  /** The last entry that this peer forwarded as a proposal. */
  forwardedIndex = 0;
  /** The peer waits for a commit notice about `forwardedIndex`. */
  awaitsCommitNotice = false;
  /** Clients watch at the peer. */
  hasWatchers = false;
  /** The latest round that was sent to the peer. */
  roundSent = 0;
  /** The latest round that the peer has acknowledged. */
  roundAcked = 0;
  /** When the peer last responded in this term. */
  lastContactMs: number;
  /** False from an election or a wake, which set `lastContactMs`, until the peer responds. */
  hasResponded = false;
  staged: StagedSnapshot | null = null;
  /** The transfer has failed; the next heartbeat starts another one. */
  snapshotFailed = false;
  /** The peer has had no room for a state of this size. The group may sleep without it. */
  refusal: { readonly atMs: number; readonly stateBytes: number } | null = null;

  constructor(next: number, nowMs: number) {
    assert(next >= 1, 'replication starts at index 1 at the earliest');
    this.#next = next;
    this.lastContactMs = nowMs;
  }

  /** The peer's durable log matches ours up to here. Never decreases within a leadership (L10). */
  get match(): number {
    return this.#match;
  }
  /** The next entry to send. */
  get next(): number {
    return this.#next;
  }
  get state(): ReplicationState {
    return this.#state;
  }
  get inflight(): number {
    return this.#inflight.length;
  }
  get oldestInflightMs(): number | null {
    return this.#inflight[0]?.sentMs ?? null;
  }
  /** The bytes that the link had to carry from then on, until the oldest append arrives. */
  get oldestQueuedBytes(): number {
    return this.#inflight[0]?.queuedBytes ?? 0;
  }
  get inflightBytes(): number {
    return this.#inflight.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** How the peer's log contradicts the leader's, if it does; null while the peer takes part. */
  get proof(): LossProof | null {
    return this.#proof;
  }

  /** Excludes the peer: neither its log nor its responses count. */
  exclude(proof: LossProof): void {
    this.#proof = proof;
    this.becomeSnapshot();
    this.#match = 0;
    this.#next = 1;
    this.roundAcked = 0;
    this.lastContactMs = Number.NEGATIVE_INFINITY;
    this.awaitsCommitNotice = false;
  }

  /**
   * Whether the peer rejects entries that it has acknowledged, in response to an append that was
   * sent after the acknowledgement. (A late rejection responds to an earlier append.)
   */
  contradicts(rejectedIndex: number, round: number): boolean {
    return rejectedIndex > 0 && rejectedIndex <= this.#match && round > this.#matchRound;
  }

  /** Whether the leader must wait for a response before it sends more entries. */
  isPaused(inflightMax: number, bytesMax = Number.POSITIVE_INFINITY): boolean {
    if (this.#state === 'probe') return this.probeSent;
    if (this.#state === 'snapshot' || this.#inflight.length >= inflightMax) return true;
    return this.inflightBytes >= bytesMax;
  }

  /** Records an append that ends at `lastIndex`, with this many bytes of entries. */
  sent(lastIndex: number, nowMs: number, bytes = 0): void {
    assert(this.#state !== 'snapshot', 'entries are sent while a snapshot is needed');
    assert(lastIndex >= this.#next - 1, 'what was sent before is sent again');
    if (this.#state === 'probe') {
      this.probeSent = true;
      return;
    }
    this.#next = lastIndex + 1;
    this.#inflight.push({
      lastIndex,
      sentMs: nowMs,
      bytes,
      queuedBytes: this.inflightBytes + bytes,
    });
  }

  /**
   * The peer holds our log up to `index`. Harmless when late or repeated.
   * @param round the leader's current round
   * @returns whether `match` rose
   */
  maybeUpdate(index: number, firstIndex: number, round = 0): boolean {
    const news = index > this.#match;
    if (news) {
      this.#matchRound = round;
      this.#match = index;
      this.#next = Math.max(this.#next, index + 1);
    }
    if (this.#state === 'probe' && index >= this.#match) this.#becomeReplicate();
    if (this.#state === 'snapshot') this.#leaveSnapshot(index, firstIndex);
    while (this.#inflight[0] !== undefined && this.#inflight[0].lastIndex <= index) {
      this.#inflight.shift();
    }
    return news;
  }

  /**
   * The logs do not match at `rejectedIndex`; `resumeAfter` is the last index where they may.
   * Ignores a late rejection of something that the peer has accepted since.
   */
  maybeDecrTo(rejectedIndex: number, resumeAfter: number): void {
    if (this.#state === 'snapshot' || rejectedIndex <= this.#match) return;
    if (this.#state === 'probe' && rejectedIndex !== this.#next - 1) return;
    this.becomeProbe(Math.min(rejectedIndex, resumeAfter + 1));
  }

  /** Sends one append at a time, starting at `next` or after the last known match. */
  becomeProbe(next = this.#match + 1): void {
    this.#state = 'probe';
    this.#next = Math.max(this.#match + 1, next);
    this.#inflight = [];
    this.probeSent = false;
    this.commitSent = 0;
    this.staged = null;
    this.snapshotFailed = false;
    this.refusal = null;
  }

  becomeSnapshot(): void {
    this.#state = 'snapshot';
    this.#next = this.#match + 1;
    this.#inflight = [];
    this.staged = null;
    this.snapshotFailed = false;
    this.refusal = null;
  }

  /** If the log was compacted beyond the installed snapshot, probing will request another one. */
  #leaveSnapshot(index: number, firstIndex: number): void {
    if (this.#match + 1 >= firstIndex) this.#becomeReplicate();
    else if (this.staged !== null && index >= this.staged.index) this.becomeProbe();
  }

  #becomeReplicate(): void {
    this.#state = 'replicate';
    this.#next = this.#match + 1;
    this.#inflight = [];
    this.probeSent = false;
    this.staged = null;
    this.snapshotFailed = false;
    this.refusal = null;
  }
}
