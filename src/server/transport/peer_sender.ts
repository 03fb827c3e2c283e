import type { MemberId, Message, SnapshotMeta } from '../raft/message.ts';

/** Sends to the other members. It never throws; the core repairs what is lost. */
export interface PeerSender {
  send(to: MemberId, messages: readonly Message[]): void;
  /** Copies the state as of `meta` to the peer, then sends it the `snapshot` message. */
  sendSnapshot(to: MemberId, source: SnapshotSource): void;
}

/** A consistent snapshot of the state machine, read in chunks. */
export interface SnapshotSource {
  readonly meta: SnapshotMeta;
  readonly transferId: string;
  /** The size of the state. A peer that had no room for it waits for a smaller one. */
  readonly stateBytes: number;
  /**
   * The next chunk, or null after the last one: at most `limits.snapshotChunkBytes` and one row.
   * @throws when this member has installed a snapshot itself, which ends the transfer
   */
  next(): Uint8Array | null;
  /** Allows the store to compact again. */
  close(): void;
}
