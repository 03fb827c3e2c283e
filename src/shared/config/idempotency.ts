const KiB = 1024;
const MINUTE_MS = 60_000;

/** An idempotency key has at most this many characters, as at Stripe. */
export const KEY_CHARS_MAX = 255;

/**
 * The record of idempotency keys (state/idempotency). These limits decide the results of commands,
 * so a change needs a feature. Its size is the proposer's: see `idempotencyBytesMax` in memory.ts.
 */
export const idempotencyLimits = {
  /** How long a key counts. */
  keepMs: 10 * MINUTE_MS,
  /**
   * A key that was recorded longer ago belongs to no write that is still repeated. Repeats end
   * after a minute (api/idempotency.ts). The second minute allows for a slow request, and for the
   * difference between the clocks of members.
   */
  doubtMs: 2 * MINUTE_MS,
  /** A row has some 500 keys, and a flush writes the last row again. */
  rowBytes: 16 * KiB,
  /** A larger result is kept apart from its key, so that it displaces no other keys. */
  inlineResultBytesMax: 64,
} as const;
