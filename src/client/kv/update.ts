import { refuseExpiry } from '../../shared/api/expiry_options.ts';
import type { RequestOp } from '../../shared/api/gen/messages.ts';
import { callWithDeadlines, EXPIRY_ADVICE } from '../deadline.ts';
import { deadlineExceeded } from '../error.ts';
import { type Bytes, bytesOf, type KeySpace, type Value } from '../key_space.ts';
import { nowMs, sleep } from '../limits.ts';
import type { CallOptions } from '../options.ts';
import { Calls } from '../transport/calls.ts';
import type { Init } from '../transport/channel.ts';
import { KeyValue } from './key_value.ts';
import { PutBuilder } from './put.ts';
import { comparison } from './txn.ts';

/**
 * Computes the new value of a key from its current version, which is null if the key does not
 * exist. Null deletes the key, and undefined leaves it as it is.
 */
export type Updater = (
  current: KeyValue | null,
) => Value | null | undefined | Promise<Value | null | undefined>;

/** The options of an update. */
export interface UpdateOptions extends CallOptions {
  /** If the update creates the key, the key expires after this many seconds. */
  readonly ttl?: number | undefined;
  /** The same at a time: a date, or milliseconds since 1970. */
  readonly expiresAt?: Date | number | undefined;
  /** A key that exists without a deadline or a lease gets that of `ttl` or `expiresAt` too. */
  readonly ensureTtl?: boolean | undefined;
}

/** Reads, computes, and writes if the key has not changed; otherwise begins again. */
export async function update(
  calls: Calls,
  space: KeySpace,
  name: Bytes,
  updater: Updater,
  options: UpdateOptions,
): Promise<KeyValue | null> {
  const { ttl, expiresAt, ensureTtl } = options;
  if (!(ttl || expiresAt)) refuseExpiry(options, EXPIRY_ADVICE);
  const expiring = new PutBuilder(calls, space, name);
  if (ttl !== undefined) expiring.ttl(ttl);
  if (expiresAt !== undefined) expiring.expiresAt(expiresAt);
  const { requestPut: created } = expiring.op();
  const key = space.full(name);
  const limits = calls.limits(options);
  for (let tries = 1; ; tries++) {
    const [kv] = (await calls.before(calls.unary('/v3/kv/range', { key }, limits))).kvs;
    const current = kv ? new KeyValue(kv, space) : null;
    const next = await updater(current);
    if (next === undefined) return current;
    const value = next === null ? null : bytesOf(next);
    const keepsLease = kv && (kv.lease || !ensureTtl);
    const put = keepsLease ? { key, ignoreLease: true } : created;
    const success: Init<RequestOp>[] = [
      value ? { requestPut: { ...put, value } } : { requestDeleteRange: { key } },
    ];
    // Only a read tells the lease id of a new deadline.
    if (!keepsLease && (ttl || expiresAt)) success.push({ requestRange: { key, keysOnly: true } });
    const compare = [comparison(key, 'Mod', '==', kv?.modRevision ?? 0)];
    const txn = await callWithDeadlines(calls, '/v3/kv/txn', { compare, success }, limits);
    if (txn.succeeded) {
      const modRevision = txn.header?.revision ?? 0;
      const { createRevision = modRevision, version = 0 } = kv ?? {};
      const { lease = 0n } = txn.responses[1]?.responseRange?.kvs[0] ?? kv ?? {};
      const written = { key, createRevision, modRevision, version: version + 1, lease };
      return value && new KeyValue({ ...written, value }, space);
    }
    const pauseMs = Calls.pauseMs(tries);
    if (nowMs() + pauseMs >= limits.deadlineMs) throw deadlineExceeded('none');
    await sleep(pauseMs, limits.signal, calls.closed);
  }
}
