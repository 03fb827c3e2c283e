import { Code } from './client_errors.ts';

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
}

/** The methods that take a key. All others ignore it. */
const KEYED: ReadonlySet<string> = new Set([
  '/v3/kv/put',
  '/v3/kv/deleterange',
  '/v3/kv/txn',
  '/v3/kv/increment',
  '/v3/lease/grant',
]);

export function takesIdempotencyKey(path: string): boolean {
  return KEYED.has(path);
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
