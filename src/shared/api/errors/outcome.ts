import { isRefusal } from './classify.ts';
import { Code } from './client_errors.ts';

/**
 * A request is done, is not done, or has an unknown outcome. Only its response proves that it is
 * done. This module decides between the other two for every failure, and so whether a gateway, a
 * bridge, a proxy or a client may send the request again (docs/reference/errors.md).
 */

/**
 * What an error says about a write. `none`: the write was not done and never will be. `unknown`:
 * the write may have been done, or may still be done.
 */
export type Outcome = 'none' | 'unknown';

/** @param isIdempotent the request changes nothing, or nothing more when it is executed twice */
export function mayRepeat(outcome: Outcome, isIdempotent: boolean): boolean {
  return outcome === 'none' || isIdempotent;
}

/** Codes that leave open whether a write was done. All others reject the request itself. */
const UNCLEAR: ReadonlySet<number> = new Set([
  Code.unavailable,
  Code.deadlineExceeded,
  Code.canceled,
  Code.internal,
]);

/**
 * The outcome of a request to which a server has responded with an error. The code `unknown` proves
 * nothing, whatever its text: a lock takes several steps, and a later one may have been refused.
 * @param isNothingDone the response has the header NOTHING_DONE
 */
export function outcomeOfError(
  { code, message }: { readonly code: number; readonly message: string },
  isNothingDone = false,
): Outcome {
  if (isNothingDone) return 'none';
  if (code === Code.unknown) return 'unknown';
  return UNCLEAR.has(code) && !isRefusal(message) ? 'unknown' : 'none';
}

/** The outcome of a request whose connection has failed. @param isSent some of it may have left */
export function outcomeOfLoss(isSent: boolean): Outcome {
  return isSent ? 'unknown' : 'none';
}

/** Whether the platform has refused a call because the object's release lacks the method. */
export function isUnknownMethod(error: unknown): boolean {
  return error instanceof TypeError && error.message.includes('does not implement');
}

/** The platform's messages for a call that it has dropped from the queue of an object. */
const DROPPED = /is overloaded\. (Too many requests|Too much data queued|Requests queued)/;

/**
 * The outcome of a call to a Durable Object that has thrown. The platform also sets `overloaded`
 * when it ends running calls, after a storage timeout or for lack of memory, and `retryable` when a
 * connection breaks at any moment. So neither property proves that the call has not arrived.
 */
export function outcomeOfPlatformError(error: unknown): Outcome {
  const { message, overloaded, remote, durableObjectReset } = Object(error);
  const isDropped = overloaded === true && !remote && !durableObjectReset && DROPPED.test(message);
  return outcomeOfLoss(!isDropped);
}
