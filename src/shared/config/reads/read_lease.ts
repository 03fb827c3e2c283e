/**
 * Read leases (state/seal.ts). These limits decide the results of commands and how long members
 * wait for each other's readers, so a change needs a feature.
 */
export const readLeaseLimits = {
  /**
   * How long a copy may answer leased reads after it has requested a read index. With the margin,
   * a write then waits for half of etcdctl's default timeout of 5 s.
   */
  defaultMs: 2_000,
  /** A shorter lease would be over when its read index arrives from another continent. */
  msMin: 500,
  /** With the margin, a write still ends within 5 s. */
  msMax: 4_000,
  /**
   * The clock assumption: during one wait, what the clocks of the copies lose and what the clock of
   * the waiting member gains is at most this together. Offsets do not matter. Quartz drifts by
   * less than a millisecond in that time, so the margin is for steps and stalls of a clock.
   */
  clockMarginMs: 500,
  /** The prefixes stay open for this long after a write, so that a burst of writes waits once. */
  quietMs: 1_000,
  /** Each write is compared with every prefix, and all of them are in one row. */
  prefixesMax: 64,
  prefixBytesMax: 1_024,
} as const;

/** How long a member waits until all read leases of that duration have ended. */
export function readLeaseWaitMs(leaseMs: number): number {
  return leaseMs + readLeaseLimits.clockMarginMs;
}

/** The wait for read leases whose duration is unknown. */
export const READ_LEASE_WAIT_MS_MAX = readLeaseWaitMs(readLeaseLimits.msMax);
