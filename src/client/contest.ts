import { isError } from '../shared/api/errors/classify.ts';
import { CLIENT_ERRORS } from '../shared/api/errors/client_errors.ts';
import type { KeyValue } from '../shared/api/gen/messages.ts';
import { concatBytes, textOf, utf8 } from '../shared/lib/bytes.ts';
import {
  Code,
  EtcdError,
  EtcdLeaseInvalidError,
  EtcdLockFailedError,
  isIntercepted,
  isOverloaded,
  isResumable,
} from './error.ts';
import { endOfPrefix, type KeySpace } from './key_space.ts';
import { Lease } from './lease.ts';
import { REVOKE_MS } from './lease_id.ts';
import { HangUp, type Limits, nowMs, sleep, within } from './limits.ts';
import { queueChecks } from './queue_checks.ts';
import type { Calls } from './transport/calls.ts';
import { waitingCall } from './transport/long_calls.ts';
import { backoffMs } from './transport/repeated_call.ts';

/** After this long in a queue, the client checks that the queue can move. */
const SUSPICIOUS_MS = 1_000;
/** It reads only the head of the queue, so a contender further back checks again. */
const HEAD_KEYS = 8;
const RECHECK_MS = 60_000;
/** By then another contender's check has usually ended. */
const RETRY_MS = 60;

/** Joins the queue of a lock or an election, and returns when it has won. */
export type Enter<T> = (lease: Lease, limits: Limits) => Promise<T>;

/**
 * Waits for the revocation of a lease, which expires anyway if that fails. The signal ends the wait
 * only after a grace period: a Worker drops the calls that are open when its request ends.
 */
export async function awaitRevocation(revoked: Promise<void>, limits: Limits): Promise<void> {
  await within(revoked, limits)
    .catch(() => within(revoked, { deadlineMs: Math.min(limits.deadlineMs, nowMs() + REVOKE_MS) }))
    .catch(() => {});
}

/**
 * Waits in the queue of a lock or an election until it wins, or until the limits of the options.
 * The place in the queue belongs to a lease. After a lost connection the member may give up that
 * place at any later time, so each attempt joins the queue anew with a new lease.
 * @throws EtcdError
 */
export async function contend<T>(
  calls: Calls,
  space: KeySpace,
  ttlSeconds: number,
  limits: Limits,
  enter: Enter<T>,
): Promise<T> {
  const { signal, deadlineMs } = limits;
  for (let tries = 1; ; tries++) {
    const lease = new Lease(calls, space, ttlSeconds);
    const hangUp = new HangUp(Infinity, signal, lease.signal);
    try {
      return await enter(lease, { signal: hangUp.signal, deadlineMs });
    } catch (error) {
      await awaitRevocation(lease.revoke({ timeoutMs: REVOKE_MS }), limits);
      const hasWorked = tries > 1 && calls.clusterId !== 0n;
      const mayPass = mayWinLater(error) || (hasWorked && isIntercepted(error));
      if (nowMs() >= deadlineMs || !mayPass || lease.isTurnedAway) throw error;
      const leftMs = deadlineMs - nowMs();
      // A crowd that asks again and again leaves the member no time to pass the lock on.
      const isCrowded = isOverloaded(error) && leftMs < Infinity;
      const crowdedMs = isCrowded ? (leftMs * (1 + Math.random())) / 8 : 0;
      const pauseMs = Math.max(crowdedMs, backoffMs(tries, error));
      await sleep(Math.min(pauseMs, leftMs), signal, calls.closed);
      if (isCrowded && pauseMs >= leftMs) throw error;
    } finally {
      hangUp.done();
    }
  }
}

/** Every key below the name is a place in the queue, but contenders have ordinary leases. */
export function isData({ lease, deadlineMs }: KeyValue): boolean {
  return lease === 0n || Boolean(deadlineMs);
}

export function blockedBy({ key, deadlineMs }: KeyValue): EtcdError {
  const end = deadlineMs ? 'a deadline instead of a lease' : 'no lease';
  const text = `the key ${textOf(key)} has ${end}, and blocks the lock or election above it`;
  return new EtcdError(Code.failedPrecondition, `${text}: keep data under another name`);
}

/** Reads the queue of a lock or an election, from its oldest key on. */
export function queueOf(name: Uint8Array) {
  const key = concatBytes([name, utf8('/')]);
  return { key, rangeEnd: endOfPrefix(key), sortTarget: 'CREATE', sortOrder: 'ASCEND' } as const;
}

/** Waits for the call, unless data is ahead of the lease in the queue. @throws EtcdError */
export function unlessBlocked<T>(
  calls: Calls,
  { name, lease }: { readonly name: Uint8Array; readonly lease: bigint },
  limits: Limits,
  waiting: Promise<T>,
): Promise<T> {
  const queue = `${calls.clusterId} ${textOf(name)}`;
  const request = { ...queueOf(name), keysOnly: true, withDeadlines: true, limit: HEAD_KEYS };
  return new Promise((resolve, reject) => {
    const over = new HangUp(Infinity);
    const check = async (ms: number, retryMs = RETRY_MS): Promise<void> => {
      await sleep(ms, over.signal);
      if (!queueChecks.begin(queue)) {
        return check(retryMs * (0.5 + Math.random()), Math.min(2 * retryMs, SUSPICIOUS_MS));
      }
      // A check that fails must not end the wait.
      const { kvs } = await waitingCall(calls, '/v3/kv/range', request, limits).catch(() => ({
        kvs: [],
      }));
      const first = kvs.find((kv) => isData(kv) || kv.lease === lease);
      if (kvs.length > 0 && !kvs.some(isData)) queueChecks.moves(queue);
      if (!first) return check(RECHECK_MS);
      if (!isData(first)) return;
      queueChecks.blocked(queue);
      reject(blockedBy(first));
    };
    check(SUSPICIOUS_MS).catch(() => {});
    waiting.then(resolve, reject).finally(() => over.abort(0));
  });
}

function mayWinLater(error: unknown): boolean {
  const isLeaseOver =
    error instanceof EtcdLeaseInvalidError || error instanceof EtcdLockFailedError;
  return isLeaseOver || isError(error, CLIENT_ERRORS.electionNotLeader) || isResumable(error);
}
