import { limits } from '../../../../shared/config.ts';
import { mapKey } from '../../../../shared/lib/bytes.ts';
import type { LockWaiter } from './lock_queue_txns.ts';

/** A key in a lock queue that a call at this member created. */
interface Claim {
  readonly revision: bigint;
  /** The number of calls that wait for this key to become the oldest. */
  calls: number;
  /** A client has received the lock, so no cancelled call may remove the key. */
  isOwned: boolean;
}

/**
 * Counts the calls at this member behind each key in a lock queue. A client may request the same
 * lock again with the same lease, so a cancelled call must not simply remove the key.
 */
export class Claims {
  readonly #claims = new Map<string, Claim>();

  /** Records a call that has created the key. */
  add({ key, revision }: LockWaiter): void {
    const [oldest] = this.#claims.keys();
    if (oldest !== undefined && this.#claims.size >= limits.contestWaitersMax) {
      this.#claims.delete(oldest);
    }
    this.#claims.set(mapKey(key), { revision, calls: 1, isOwned: false });
  }

  /** Adds a call for an existing key. @returns false if the key was not created here */
  join(waiter: LockWaiter): boolean {
    const claim = this.#find(waiter);
    if (claim === undefined) return false;
    claim.calls++;
    return true;
  }

  /** Records that a call has returned the lock to its client. */
  own(waiter: LockWaiter): void {
    const claim = this.#find(waiter);
    if (claim === undefined) return;
    claim.calls--;
    claim.isOwned = true;
  }

  /** Removes a cancelled call. @returns what may be done with its key */
  leave(waiter: LockWaiter): 'keep' | 'remove' | 'unknown' {
    const claim = this.#find(waiter);
    if (claim === undefined) return 'unknown';
    if (--claim.calls > 0 || claim.isOwned) return 'keep';
    this.#claims.delete(mapKey(waiter.key));
    return 'remove';
  }

  #find({ key, revision }: LockWaiter): Claim | undefined {
    const claim = this.#claims.get(mapKey(key));
    return claim?.revision === revision ? claim : undefined;
  }
}
