import { limits } from '../../../shared/config.ts';
import type { PersistBatch, Role } from '../../raft/ready.ts';

/**
 * Group commit: decides which proposals share a batch, and when the disk is synced. A batch costs
 * every member a frame, a row and a commit, as much as about ten writes.
 *
 * 1. While a sync is in flight, new proposals are queued. Its end schedules the turn that takes
 *    them. The first ones of an instance do not wait for the rows of its start.
 * 2. With several concurrent clients, the next batch also waits until the last one is committed and
 *    as many writes have arrived as that one had, but only for a few milliseconds. (Clients write
 *    again after each response, and so share one batch instead of several successive ones.)
 * 3. The turn that writes rows starts a sync if the core must know when they are durable. Each such
 *    notification is a separate event and costs as much as the write.
 *
 * A turn that has flushed the state or compacted the log also starts a sync (checkpoints.ts).
 */
export class GroupCommit {
  /** The number of writes in the last batch, and when the core got it. */
  #size = 0;
  #sentMs = 0;
  #syncsInFlight = 0;
  #unconfirmedBatches = 0;

  /** Whether queued proposals wait for the end of a sync. */
  get isSyncing(): boolean {
    return this.#syncsInFlight > 0 && this.#size > 0;
  }

  /**
   * Whether the core may get the queued proposals as the next batch.
   *
   * @param queued the number of queued proposals
   * @param isOutstanding earlier writes are not committed yet
   */
  isComplete(nowMs: number, queued: number, isOutstanding: boolean): boolean {
    if (this.isSyncing) return false;
    if (this.#size <= 1 || nowMs >= this.dueMs) return true;
    return !isOutstanding && queued >= this.#size;
  }

  /** When the batch is complete, however few writes have arrived, if no sync is in flight. */
  get dueMs(): number {
    const isSmall = this.#size < limits.smallBatchWrites;
    return this.#sentMs + (isSmall ? limits.gatherAfterSmallMs : limits.gatherMs);
  }

  /** The core got a batch of `size` writes. */
  batchSent(size: number, nowMs: number): void {
    this.#size = size;
    this.#sentMs = nowMs;
  }

  /**
   * Whether the core must know when these rows are durable. A leader counts its own copy, and a
   * candidate must not request votes before its own is durable. A follower that writes only entries
   * just acknowledges them, and the disk's gate holds the acknowledgement back. It syncs now and
   * then, because the core keeps unconfirmed entries in memory.
   */
  needsSync(batch: PersistBatch | null, role: Role): boolean {
    if (batch === null) return false;
    const onlyEntries = batch.hardState === null && batch.snapshot === null;
    const mayWait = role === 'follower' && onlyEntries;
    if (mayWait && ++this.#unconfirmedBatches < limits.unconfirmedBatchesMax) return false;
    this.#unconfirmedBatches = 0;
    return true;
  }

  syncStarted(): void {
    this.#syncsInFlight++;
  }

  syncEnded(): void {
    this.#syncsInFlight--;
  }
}
