/** Clients and servers share these rules for writes that give a key a deadline. */

/** The fields of a put or an increment that set a deadline. Zero: not set. */
export interface Expiry {
  readonly ttl: bigint;
  readonly ttlMs?: bigint;
  readonly deadlineMs: bigint;
}

export function hasDeadline({ ttl, ttlMs = 0n, deadlineMs }: Expiry): boolean {
  return ttl !== 0n || ttlMs !== 0n || deadlineMs !== 0n;
}

/** The deadline that a write at this time sets. */
export function deadlineOf({ ttl, ttlMs = 0n, deadlineMs }: Expiry, timeMs: number): number {
  return Number(deadlineMs) || timeMs + Number(ttlMs || ttl * 1000n);
}

/**
 * etcd and earlier releases ignore fields that they do not know, and would keep the key for ever.
 * They reject a put with these two fields as `lease is provided`. Beside a deadline the fields
 * mean nothing else.
 */
export const DEADLINE_REQUIRED = { lease: -1n, ignoreLease: true } as const;

/** The same for an increment with `deadline_ms`: earlier releases reject a negative `ttl`. */
export const DEADLINE_REQUIRED_TTL = -1n;

/** The lease id of a deadline is its time in milliseconds, followed by so many bits. */
export const SEQUENCE_BITS = 21n;

export function timeOfId(id: bigint): number {
  return Number(id >> SEQUENCE_BITS);
}
