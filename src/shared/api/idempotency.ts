import { Code } from './errors/client_errors.ts';

/**
 * Clients and servers share these rules for writes that take effect once. The key is that of
 * the IETF's draft "The Idempotency-Key HTTP Header Field".
 */

/** The name of the header and of gRPC's metadata. */
export const IDEMPOTENCY_KEY = 'idempotency-key';
/** Marks a repeat. Its value is {@link IdempotencyKey.since}. */
export const IDEMPOTENCY_SINCE = 'idempotency-since';

/** How long a client or a gateway may repeat a write, from its first attempt. */
export const REPEAT_MS_MAX = 60_000;

/** The idempotency key of one attempt of a write. */
export interface IdempotencyKey {
  readonly key: string;
  /**
   * 0 for the first attempt. In a repeat, a revision that the store had before the first attempt
   * was sent: the later the better, and 1 if the sender knows none.
   */
  readonly since: number;
  /**
   * From the gateway: what its client has sent, which tells requests apart in place of their
   * translation. It counts from the feature `writeIdentity` on, or if it is marked as required.
   */
  readonly identity?: { readonly text: string; readonly isRequired?: boolean } | undefined;
  /** From the gateway, without that feature: stands for the comparisons of a transaction. */
  readonly conditions?: string | undefined;
}

/** The key of the grant for a put with a time to live, whose repeat must name the same lease. */
export function keyOfLease(key: string): string {
  return `${key} ttl`;
}

/**
 * Whether the record keeps this error as the result of its key. It keeps what the keys and leases
 * have caused, and nothing that may pass, such as a lack of space.
 */
export function isRecordedError({ code }: { readonly code: number }): boolean {
  return code === Code.invalidArgument || code === Code.notFound || isDefinite(code);
}

/**
 * Whether an error of a repeat proves that no attempt had an effect or will have one. Other codes
 * may come from a check before the record, such as that of the token.
 */
export function isDefinite(code: number): boolean {
  return code === Code.outOfRange || code === Code.failedPrecondition;
}

/**
 * Gets a revision from before the first attempt of a write, for a cluster that has refused a repeat
 * because it has dropped keys. It relies on the rates of clocks, and not on their readings.
 * @param elapsedMs the time since that attempt was sent
 * @param ask for a revision that was committed at least so long before a member responds
 * @returns 0 if the member knows none
 */
export async function revisionBefore(
  elapsedMs: () => number,
  ask: (agoMs: number) => Promise<number>,
): Promise<number> {
  for (;;) {
    const startMs = elapsedMs();
    // The time of the question counts too. Half of the addition is for that, half for the clocks.
    const addedMs = Math.min(startMs, 1_000) + startMs / 8 + 100;
    const revision = await ask(Math.ceil(startMs + addedMs));
    if (revision === 0 || elapsedMs() <= startMs + addedMs / 2) return revision;
    if (startMs > REPEAT_MS_MAX) return 0;
  }
}
