/**
 * The rule for a call with two attempts: which calls may go twice, which reply ends the call, and
 * how long a later attempt may take. silence.ts decides when the second attempt begins.
 */
import { hasClass, isError } from './errors/classify.ts';
import { CLIENT_ERRORS, Code } from './errors/client_errors.ts';
import { type IdempotencyKey, isDefinite } from './idempotency.ts';
import type { Method } from './methods.ts';

/**
 * Why a call may be at two members at once.
 *
 * - harmless: it does not matter how many attempts run
 * - keyed: a write, which its idempotency key lets take effect once
 * - waiter: it waits for a lock or an election, and its attempts share one key in the queue
 */
export type Repetition = 'harmless' | 'keyed' | 'waiter';

/** What a door knows about a request. The rule calls a function only if it needs the answer. */
export interface RequestFacts {
  readonly hasKey: boolean;
  /** Of a transaction. */
  writes(): boolean;
  /** Of a waiter. Without a lease each attempt gets one, and so a place of its own. */
  namesLease(): boolean;
}

/** The facts that hold back every call whose method alone does not let it go twice. */
export const ANY_REQUEST: RequestFacts = {
  hasKey: false,
  writes: () => true,
  namesLease: () => false,
};

/** @returns null if only one member may get the call */
export function repetitionOf(method: Method, request: RequestFacts): Repetition | null {
  // The only stream that writes is that of keepalives.
  if (method.effect === 'read' || method.kind !== 'unary') return 'harmless';
  if (method.waits) return request.namesLease() ? 'waiter' : null;
  if (method.keyedAs === 'txn' && !request.writes()) return 'harmless';
  return method.keyedAs && request.hasKey ? 'keyed' : null;
}

/** The error of an attempt. */
export interface Failure {
  readonly code: number;
  readonly message: string;
}

/** The failure of an attempt that no member has served. */
export const NO_REPLY: Failure = { code: Code.unavailable, message: '' };

/** The codes of errors about the request or its caller, which every member would give. */
const REJECTIONS: readonly number[] = [
  Code.invalidArgument,
  Code.notFound,
  Code.alreadyExists,
  Code.permissionDenied,
  Code.unauthenticated,
];

/** What locks and elections say about their queue. Their errors have no code. */
const QUEUE_ERRORS = [
  CLIENT_ERRORS.electionNoLeader,
  CLIENT_ERRORS.electionNotLeader,
  CLIENT_ERRORS.sessionExpired,
  CLIENT_ERRORS.leaseNotFound,
];

/**
 * Whether the reply to one attempt ends the call, although another attempt is still open. It does
 * if the other one cannot do better. An error about the member itself never ends a call.
 * @param failure null for a success
 */
export function endsCall(repetition: Repetition, failure: Failure | null): boolean {
  if (failure === null) return true;
  const { code, message } = failure;
  if (code === Code.deadlineExceeded || isDefinite(code)) return true;
  // A check before the idempotency record may reject one attempt, while the other has its effect.
  if (repetition === 'keyed') return false;
  if (hasClass(message, 'denied') || QUEUE_ERRORS.some((it) => isError(failure, it))) return true;
  // A waiter's token may have expired since its first attempt was admitted.
  if (repetition === 'waiter') return false;
  return REJECTIONS.includes(code) || hasClass(message, 'noToken', 'staleToken', 'wrongPassword');
}

/**
 * The timeout of an attempt that begins after its call, because all attempts share one deadline. It
 * never falls to 0, which sessions and headers take for no timeout.
 */
export function timeLeftMs(timeoutMs: number, elapsedMs: number): number {
  return Math.min(timeoutMs, Math.max(1, Math.ceil(timeoutMs - elapsedMs)));
}

const WAITER_PREFIX = 'waiter ';

/**
 * The idempotency key that the attempts of a waiter share. The first door makes it, and later ones
 * pass it on. A client's own key does not count, because a further call may have the same one.
 */
export function waiterKey(given: IdempotencyKey | undefined, random: () => string): IdempotencyKey {
  return given?.key.startsWith(WAITER_PREFIX) ? given : { key: WAITER_PREFIX + random(), since: 0 };
}
