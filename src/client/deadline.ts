import { DEADLINE_REQUIRED } from '../shared/api/deadline.ts';
import { isError } from '../shared/api/errors/classify.ts';
import { CLIENT_ERRORS, Code } from '../shared/api/errors/client_errors.ts';
import type {
  PutRequest,
  RequestOp,
  TxnRequest,
  UnaryMethods,
} from '../shared/api/gen/messages.ts';
import { keyOfLease } from '../shared/api/idempotency.ts';
import { EtcdError } from './error.ts';
import { REVOKE_MS } from './lease_id.ts';
import { within } from './limits.ts';
import type { WriteOptions } from './options.ts';
import type { Calls } from './transport/calls.ts';
import type { Init, UnaryPath } from './transport/channel.ts';

type Put = Init<PutRequest>;

export const EXPIRY_ADVICE = 'write { ttl: seconds } or { expiresAt: date }';

/** @throws TypeError */
export function checkTtl(seconds: number): number {
  if (seconds > 0 && seconds < 2 ** 43) return seconds;
  throw new TypeError(`ttl is ${seconds}: it must be more than 0 seconds`);
}

/** @throws TypeError */
export function deadlineMsOf(time: Date | number): number {
  const ms = Math.ceil(Number(time));
  if (Number.isSafeInteger(ms) && ms > 0) return ms;
  throw new TypeError(`expiresAt is ${time}: it must be a date, or milliseconds since 1970`);
}

/**
 * Sends a call whose puts may have deadlines. etcd and earlier releases have none: they reject the
 * first attempt, and the second attaches such keys to leases. @throws EtcdError
 */
export function callWithDeadlines<P extends UnaryPath>(
  calls: Calls,
  path: P,
  request: Init<UnaryMethods[P]['request']>,
  options: WriteOptions = {},
): Promise<UnaryMethods[P]['response']> {
  const expiring: Put[] = [];
  const guarded = mapExpiring(path, request, (put) => {
    expiring.push(put);
    return { ...put, ...DEADLINE_REQUIRED };
  });
  if (expiring.length === 0) return calls.unary(path, request, options);
  const limits = { ...options, ...calls.limits(options) };
  return calls.unary(path, guarded, limits).catch((error) => {
    if (!isNotDone(error) || !isError(error, CLIENT_ERRORS.leaseProvided)) throw error;
    if (options.leaseFallback === false) {
      throw new EtcdError(Code.unimplemented, 'the server has no deadlines for keys', 'none');
    }
    return callWithLeases(calls, expiring, limits, (leaseOf) => {
      const leased = mapExpiring(path, request, (put) => {
        const { ttl: _ttl, ttlMs: _ttlMs, deadlineMs: _deadlineMs, ...rest } = put;
        return { ...rest, lease: leaseOf.get(put) };
      });
      return calls.unary(path, leased, limits);
    });
  });
}

/** Puts with the same time to live share a lease. @throws EtcdError */
async function callWithLeases<T>(
  calls: Calls,
  puts: readonly Put[],
  limits: WriteOptions & ReturnType<Calls['limits']>,
  call: (leaseOf: ReadonlyMap<Put, bigint>) => Promise<T>,
): Promise<T> {
  const { idempotencyKey: key } = limits;
  const byExpiry = new Map<string, bigint>();
  const leaseOf = new Map<Put, bigint>();
  try {
    for (const put of puts) {
      const { ttl = 0, ttlMs = 0, deadlineMs = 0 } = put;
      const name = `${ttl} ${ttlMs} ${deadlineMs}`;
      let id = byExpiry.get(name);
      if (id === undefined) {
        const ms = deadlineMs ? deadlineMs - Date.now() : ttlMs || ttl * 1000;
        const idempotencyKey = key && `${keyOfLease(key)}${byExpiry.size || ''}`;
        const request = { TTL: Math.max(1, Math.ceil(ms / 1000)) };
        const grant = calls.unary('/v3/lease/grant', request, { ...limits, idempotencyKey });
        id = (await calls.before(grant)).ID;
        byExpiry.set(name, id);
      }
      leaseOf.set(put, id);
    }
    return await call(leaseOf);
  } catch (error) {
    // After an unknown outcome the keys may exist. A repeat with the same key needs the leases too.
    if (isNotDone(error) && key === undefined) {
      const revoke = (ID: bigint) =>
        calls.unary('/v3/lease/revoke', { ID }, { timeoutMs: REVOKE_MS });
      await within(Promise.all([...byExpiry.values()].map(revoke)), limits).catch(() => {});
    }
    throw error;
  }
}

function isNotDone(error: unknown): error is EtcdError {
  return error instanceof EtcdError && error.outcome === 'none';
}

/** Replaces each put that has a deadline. The server refuses one that also names a lease. */
function mapExpiring<R>(path: UnaryPath, request: R, replace: (put: Put) => Put): R {
  const ofPut = (put: Put) =>
    (put.ttl || put.ttlMs || put.deadlineMs) && !put.lease && !put.ignoreLease ? replace(put) : put;
  const ofOp = (op: Init<RequestOp>): Init<RequestOp> => {
    if (op.requestPut) return { ...op, requestPut: ofPut(op.requestPut) };
    return op.requestTxn ? { ...op, requestTxn: ofTxn(op.requestTxn) } : op;
  };
  const ofTxn = (txn: Init<TxnRequest>): Init<TxnRequest> => ({
    ...txn,
    success: txn.success?.map(ofOp),
    failure: txn.failure?.map(ofOp),
  });
  if (path === '/v3/kv/put') return ofPut(request as Put) as R;
  return path === '/v3/kv/txn' ? (ofTxn(request as Init<TxnRequest>) as R) : request;
}
