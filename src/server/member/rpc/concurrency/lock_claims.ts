import { limits } from '../../../../shared/config.ts';
import { mapKey } from '../../../../shared/lib/bytes.ts';
import type { LockWaiter } from './lock_queue_txns.ts';

/** A key in a lock queue that calls at this member use. */
export interface Claim {
  readonly waiter: LockWaiter;
  /** The revision at which one of these calls last wrote the key; 0 if none has. */
  written: bigint;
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

  /** Adds a call that has created or found the key. */
  join(waiter: LockWaiter): Claim {
    const name = mapKey(waiter.key);
    let claim = this.#claims.get(name);
    if (claim?.waiter.revision !== waiter.revision) {
      const [oldest] = this.#claims.keys();
      if (oldest !== undefined && this.#claims.size >= limits.contestWaitersMax) {
        this.#claims.delete(oldest);
      }
      claim = { waiter, written: 0n, calls: 0, isOwned: false };
      this.#claims.set(name, claim);
    }
    claim.calls++;
    return claim;
  }

  /** Records that a call has returned the lock to its client. */
  own(claim: Claim): void {
    claim.calls--;
    claim.isOwned = true;
  }

  /** Removes a cancelled call. @returns whether no call at this member needs the key any more */
  leave(claim: Claim): boolean {
    if (--claim.calls > 0 || claim.isOwned) return false;
    const name = mapKey(claim.waiter.key);
    if (this.#claims.get(name) === claim) this.#claims.delete(name);
    return true;
  }
}
