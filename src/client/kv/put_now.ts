import { refuseExpiry } from '../../shared/api/expiry_options.ts';
import { EXPIRY_ADVICE } from '../deadline.ts';
import type { Bytes, KeySpace, Value } from '../key_space.ts';
import type { LeaseId } from '../lease_id.ts';
import type { WriteOptions } from '../options.ts';
import type { PutResult } from '../result.ts';
import type { Calls } from '../transport/calls.ts';
import { PutBuilder } from './put.ts';

/** The options of a put that is sent at once. */
export interface PutOptions extends WriteOptions {
  /** The key expires after this many seconds, unless another put replaces it before. */
  readonly ttl?: number | undefined;
  /** The key expires at this time instead: a date, or milliseconds since 1970. */
  readonly expiresAt?: Date | number | undefined;
  /** Attaches the key to this lease. */
  readonly lease?: LeaseId | undefined;
}

/** Sends a put at once. @throws EtcdError */
export async function putNow(
  calls: Calls,
  space: KeySpace,
  key: Bytes,
  value: Value,
  given: PutOptions = {},
): Promise<PutResult> {
  const { ttl, expiresAt, lease, ...options } = given;
  if (!(ttl || expiresAt || lease)) refuseExpiry(given, EXPIRY_ADVICE);
  const put = new PutBuilder(calls, space, key);
  if (ttl !== undefined) put.ttl(ttl);
  if (expiresAt !== undefined) put.expiresAt(expiresAt);
  if (lease !== undefined) put.lease(lease);
  return put.value(value).options(options).exec();
}
