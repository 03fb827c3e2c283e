import { limits } from '../../../shared/config.ts';

/**
 * How long before the first deadline a sleeping cluster wakes up. If the member was paused in its
 * sleep, keepalives that have arrived meanwhile are handled before the lease can end.
 */
export const EARLY_MS = limits.leaseClockStepMsMax + limits.taskTickMs;

/** How long a lease with this time left lets the cluster sleep. */
export function allowedSleepMs(leftMs: number): number {
  return Math.max(0, leftMs - EARLY_MS);
}

/**
 * How much of a time without calls counts towards the expiry of leases.
 * @param allowedMs the time that the cluster was meant to sleep; 0 while it is awake
 */
export function countedMs(elapsedMs: number, allowedMs: number): number {
  const slept = Math.min(Math.max(elapsedMs, 0), allowedMs);
  return slept + Math.min(Math.max(elapsedMs - slept, 0), limits.leaseClockStepMsMax);
}

/**
 * The clock of leases, which stops while the member is paused. A leader that was paused, or whose
 * clock was set forward, has not received the keepalives of that time, so the time must not expire
 * a lease. Clients may rely on a lease not ending early, but not on it ending on time.
 *
 * A keepalive wakes a sleeping cluster, so that time does count, until the alarm is due.
 */
export class LeaseClock {
  readonly #nowMs: () => number;
  readonly #isStalled: () => boolean;
  #seenMs: number;
  #countedMs = 0;
  /** The cluster sleeps until this time of the lease clock. */
  #wakeAtMs = 0;

  /** @param isStalled a long entry holds up the keepalives that need a write */
  constructor(nowMs: () => number, isStalled = () => false) {
    this.#isStalled = isStalled;
    this.#nowMs = nowMs;
    this.#seenMs = nowMs();
  }

  /** Milliseconds counted so far. While the cluster is awake, it must be called often. */
  nowMs(): number {
    const nowMs = this.#nowMs();
    const allowedMs = Math.max(this.#wakeAtMs - this.#countedMs, 0);
    if (!this.#isStalled()) this.#countedMs += countedMs(nowMs - this.#seenMs, allowedMs);
    this.#seenMs = nowMs;
    return this.#countedMs;
  }

  /** The cluster sleeps until `wakeAtMs` of this clock at the latest. */
  sleep(wakeAtMs: number): void {
    this.nowMs();
    this.#wakeAtMs = wakeAtMs;
  }

  /** @returns whether the cluster slept for longer than this clock has counted */
  wake(): boolean {
    const allowedMs = Math.max(this.#wakeAtMs - this.#countedMs, 0);
    const isLate = this.#nowMs() - this.#seenMs > allowedMs + limits.leaseClockStepMsMax;
    this.nowMs();
    this.#wakeAtMs = 0;
    return isLate;
  }
}
