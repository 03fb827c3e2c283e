import { hasClass, isError, isRefusal } from '../shared/api/errors/classify.ts';
import { CLIENT_ERRORS, Code, LOGIN_ADVICE } from '../shared/api/errors/client_errors.ts';
import { type Outcome, outcomeOfError, outcomeOfLoss } from '../shared/api/errors/outcome.ts';
import { withoutPasswords } from '../shared/lib/passwords.ts';

export { Code } from '../shared/api/errors/client_errors.ts';
export type { Outcome } from '../shared/api/errors/outcome.ts';

/** The error of a failed call, with etcd's code and message. */
export class EtcdError extends Error {
  override readonly name: string = 'EtcdError';
  /** A gRPC status code: see {@link Code}. */
  readonly code: Code;
  /** Whether a write may have been done. */
  readonly outcome: Outcome;
  /**
   * Set if no etcd server has answered the call: the status of what came instead, such as a proxy's
   * page, or 0 if the connection failed.
   */
  declare readonly httpStatus?: number;

  constructor(code: Code, message: string, outcome: Outcome = 'none', options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.outcome = outcome;
  }
}

/** The watch cannot resume, because the revisions that it needs have been compacted. */
export class EtcdWatchCompactedError extends EtcdError {
  override readonly name = 'EtcdWatchCompactedError';
  /** The lowest revision from which a watch can start. */
  readonly compactRevision: number;

  constructor(compactRevision: number) {
    super(...CLIENT_ERRORS.compacted);
    this.compactRevision = compactRevision;
  }
}

/** The server canceled the watch, and would cancel it again. The message has the reason. */
export class EtcdWatchCanceledError extends EtcdError {
  override readonly name = 'EtcdWatchCanceledError';
}

/** The lease has ended: it was revoked, has expired, or could not be renewed in time. */
export class EtcdLeaseInvalidError extends EtcdError {
  override readonly name = 'EtcdLeaseInvalidError';

  constructor(message: string = CLIENT_ERRORS.leaseNotFound[1]) {
    super(Code.notFound, message);
  }
}

/** The lock was not acquired, or is lost, because its lease has ended or its key was deleted. */
export class EtcdLockFailedError extends EtcdError {
  override readonly name = 'EtcdLockFailedError';

  constructor(message: string = CLIENT_ERRORS.sessionExpired[1]) {
    super(Code.failedPrecondition, message);
  }
}

/** The lock was not acquired, because another client holds it. */
export class EtcdLockHeldError extends EtcdError {
  override readonly name = 'EtcdLockHeldError';
  /** The name of the lock. */
  readonly lock: string;

  constructor(lock: string) {
    super(Code.failedPrecondition, `another client holds the lock ${lock}`);
    this.lock = lock;
  }
}

/**
 * The cluster was restored from a backup or replaced by another one, so earlier revisions mean
 * nothing in it. Read the keys again, and watch from the revision of that response.
 */
export class EtcdClusterReplacedError extends EtcdError {
  override readonly name = 'EtcdClusterReplacedError';
  /** The current revision of the cluster. */
  readonly revision: number;

  constructor(revision: number) {
    const text = 'the cluster was restored or replaced: read the keys again, and watch from there';
    super(Code.outOfRange, text);
    this.revision = revision;
  }
}

/** The election has no leader. */
export class EtcdNoLeaderError extends EtcdError {
  override readonly name = 'EtcdNoLeaderError';

  constructor() {
    super(...CLIENT_ERRORS.electionNoLeader);
  }
}

/** An option or a name that a user may have typed is invalid. */
export class OptionError extends TypeError {
  constructor(message: string) {
    super(withoutPasswords(message));
  }
}

const codes: ReadonlySet<number> = new Set(Object.values(Code));

/** @param refused whether the server has stated separately that it changed nothing */
export function errorOf(code: number, message: string, refused = false): EtcdError {
  const known = codes.has(code) ? (code as Code) : Code.unknown;
  if (isError({ message }, CLIENT_ERRORS.leaseNotFound)) return new EtcdLeaseInvalidError();
  if (isError({ message }, CLIENT_ERRORS.electionNoLeader)) return new EtcdNoLeaderError();
  if (isError({ message }, CLIENT_ERRORS.sessionExpired)) return new EtcdLockFailedError();
  return new EtcdError(known, message, outcomeOfError({ code: known, message }, refused));
}

/** The connection failed. @param sent whether the request may have reached the server */
export function connectionLost(sent: boolean, cause?: unknown, httpStatus = 0): EtcdError {
  const text = sent ? 'the connection was lost' : 'no connection';
  const why = cause === undefined ? '' : `: ${reasonOf(cause)}`;
  const error = new EtcdError(Code.unavailable, `${text}${why}`, outcomeOfLoss(sent), { cause });
  return Object.assign(error, { httpStatus });
}

/** The error of an attempt, for a call that an earlier attempt may have done. */
export function afterUnknownOutcome(error: unknown): unknown {
  // The subclasses describe the state of the cluster, and callers tell them by their class.
  const isPlain = error instanceof EtcdError && error.constructor === EtcdError;
  return isPlain ? withOutcome(error, 'unknown') : error;
}

export function withOutcome(error: EtcdError, outcome: Outcome): EtcdError {
  if (error.outcome === outcome) return error;
  const { code, message, httpStatus } = error;
  return Object.assign(
    new EtcdError(code, message, outcome, { cause: error }),
    httpStatus !== undefined && { httpStatus },
  );
}

/** The caller's deadline has passed. */
export function deadlineExceeded(outcome: Outcome = 'unknown'): EtcdError {
  return new EtcdError(...CLIENT_ERRORS.deadlineExceeded, outcome);
}

/** The client is closed. */
export function clientClosed(outcome: Outcome = 'none'): EtcdError {
  return new EtcdError(Code.canceled, 'the client is closed', outcome);
}

/** The server at the endpoint does not speak etcd's protocol. A retry does not help. */
export function notEtcd(url: string, cause: unknown, httpStatus = 200): EtcdError {
  const reason = reasonOf(cause);
  // Cloudflare's response to a Worker that calls another one of its account by URL.
  const remedy = reason.includes('error code: 1042')
    ? 'give this Worker the compatibility flag global_fetch_strictly_public, or use a service binding'
    : 'check the option endpoints';
  const text = `${url} does not respond like an etcd server (${reason}): ${remedy}`;
  return Object.assign(new EtcdError(Code.unimplemented, text, 'none', { cause }), { httpStatus });
}

/** The server at the endpoint opens no session. */
export function sessionRefused(url: string, why: string, status: number): EtcdError {
  return status === 401 ? errorOf(Code.unauthenticated, why) : notEtcd(url, why, status);
}

/** The message of an error with that of its cause: fetch puts the reason only into the cause. */
export function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { cause } = error as { cause?: { message?: string; code?: string } };
  const detail = cause?.message || cause?.code;
  return detail ? `${error.message}: ${detail}` : error.message;
}

/** Whether a retry, after a pause or at another member, may succeed. */
export function isPassing({ code, message }: EtcdError): boolean {
  return code === Code.unavailable || isRefusal(message);
}

/** A queue of the member is full, or too slow for the call. */
export function isOverloaded(error: unknown): boolean {
  return error instanceof EtcdError && hasClass(error.message, 'overloaded');
}

/** The server does not know the form of the request. */
export function isUnsupported(error: EtcdError): boolean {
  return error.code === Code.unimplemented || isError(error, CLIENT_ERRORS.unknownAction);
}

/** A page has rejected the request with a status that etcd and gateways do not use for that. */
export function isOfProxy({ httpStatus }: EtcdError): boolean {
  return httpStatus !== undefined && httpStatus !== 405 && httpStatus !== 501;
}

/** The token is missing or invalid. A client with a password can get a new one. */
export function isTokenInvalid({ code, message }: EtcdError): boolean {
  // The client has no token if authentication was off at its login.
  return code === Code.unauthenticated || hasClass(message, 'noToken', 'staleToken');
}

/** etcd's error for a request without a token does not name the remedy. */
export function withLoginAdvice(error: EtcdError): EtcdError {
  const { code, message, outcome } = error;
  if (!isError(error, CLIENT_ERRORS.userEmpty)) return error;
  return new EtcdError(code, message + LOGIN_ADVICE, outcome);
}

/** Whether a new stream can continue after this error. */
export function isResumable(error: unknown): boolean {
  return error instanceof EtcdError && isPassing(error);
}

/** The same for a stream that makes reads of its own, whose deadlines are not its caller's. */
export function isResumableOrLate(error: unknown): boolean {
  return isResumable(error) || (error instanceof EtcdError && error.code === Code.deadlineExceeded);
}

/**
 * Whether something else has answered for the server, such as a firewall's challenge or a route
 * that is being replaced. At a first attempt that means a wrong URL. A stream that has worked waits
 * for it to pass, unless the status is 410, which says that the server is gone for good.
 */
export function isIntercepted(error: unknown): boolean {
  return error instanceof EtcdError && error.httpStatus !== undefined && error.httpStatus !== 410;
}

/** Authentication is off, so no login is possible or needed. */
export function isAuthOff(error: unknown): boolean {
  return isError(error, CLIENT_ERRORS.authNotEnabled);
}
