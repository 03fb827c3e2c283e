import { keyOfLease } from '../api/idempotency.ts';
import type { Calls } from './calls.ts';
import { abandon } from './contest.ts';
import { EtcdError } from './error.ts';
import type { Bytes, KeySpace, Value } from './key_space.ts';
import { Lease } from './lease.ts';
import type { LeaseId } from './lease_id.ts';
import type { WriteOptions } from './options.ts';
import { PutBuilder } from './put.ts';
import type { PutResult } from './result.ts';

/** The options of a put that is sent at once. */
export interface PutOptions extends WriteOptions {
  /**
   * The server deletes the key after this many seconds, or a few more, unless another put replaces
   * it before.
   */
  readonly ttl?: number | undefined;
  /** Attaches the key to this lease. */
  readonly lease?: LeaseId | undefined;
}

/** A put that can grant a lease of its own, for a time to live. */
export function putBuilder(calls: Calls, space: KeySpace, key: Bytes): PutBuilder {
  return new PutBuilder(calls, space, key, {
    own: (ttlSeconds) => async (put, limits) => {
      if (limits.idempotencyKey !== undefined) {
        const own = { ...limits, idempotencyKey: keyOfLease(limits.idempotencyKey) };
        const grant = calls.unary('/v3/lease/grant', { TTL: Math.ceil(ttlSeconds) }, own);
        return put((await calls.before(grant)).ID);
      }
      const lease = new Lease(calls, space, ttlSeconds, { keepalive: false });
      try {
        return await put(await lease.grant(limits));
      } catch (error) {
        // After an unknown outcome the key may exist, and the lease must delete it later.
        if (error instanceof EtcdError && error.outcome === 'none') await abandon(lease, limits);
        throw error;
      }
    },
  });
}

/** Sends a put at once. @throws EtcdError */
export async function putNow(
  calls: Calls,
  space: KeySpace,
  key: Bytes,
  value: Value,
  { ttl, lease, ...options }: PutOptions = {},
): Promise<PutResult> {
  const put = putBuilder(calls, space, key);
  if (ttl !== undefined) put.ttl(ttl);
  if (lease !== undefined) put.lease(lease);
  return put.value(value).options(options).exec();
}
