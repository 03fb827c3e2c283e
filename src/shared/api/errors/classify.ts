import {
  CLIENT_ERRORS,
  CLOSED,
  type Code,
  LIMITED,
  TOO_MANY,
  WATCH_LIMIT,
} from './client_errors.ts';

/**
 * etcd's protocol gives an error only a code and a message, and many errors share a code. So the
 * message identifies an error, as it does for etcd's own client. Only this module compares one.
 */

/**
 * Each class with its messages, which a detail may follow after a colon. The first match wins.
 * etcd's locks and elections pass on the texts of its package `auth`.
 */
const CLASSES = {
  /** The member has no room for a watch, which rarely changes soon. */
  watchLimit: [`${WATCH_LIMIT} `],
  /** A queue or a buffer of the member is full. */
  overloaded: [TOO_MANY],
  /** The deployment is not open to clients yet. */
  closed: [CLOSED],
  /** The server has another reason not to take the request now. */
  refused: [
    LIMITED,
    CLIENT_ERRORS.noLeader[1],
    CLIENT_ERRORS.notCapable[1],
    CLIENT_ERRORS.learnerUnsupported[1],
    CLIENT_ERRORS.tooManyOperations[1],
  ],
  /** The member has given up waiting. etcd names a cause after a comma. */
  timedOut: [CLIENT_ERRORS.timeout[1], `${CLIENT_ERRORS.timeout[1]}, `],
  noToken: [CLIENT_ERRORS.userEmpty[1], 'auth: user name is empty'],
  staleToken: [
    CLIENT_ERRORS.invalidAuthToken[1],
    CLIENT_ERRORS.authOldRevision[1],
    'auth: invalid auth token',
  ],
  wrongPassword: [CLIENT_ERRORS.authFailed[1], CLIENT_ERRORS.noPasswordUser[1]],
  /** A new token would not help. */
  denied: [CLIENT_ERRORS.permissionDenied[1], 'auth: permission denied'],
} as const;

export type ErrorClass = keyof typeof CLASSES;

/** Whether the message is in one of the classes. Locks and watches report it without its code. */
export function hasClass(message: string, ...classes: ErrorClass[]): boolean {
  // A text that ends in a space is only the start of a message.
  const matches = (text: string) =>
    `${message}:`.startsWith(text.endsWith(' ') ? text : `${text}:`);
  const [found] = Object.entries(CLASSES).find(([, texts]) => texts.some(matches)) ?? [];
  return classes.includes(found as ErrorClass);
}

/** Whether the server has refused a request that it may take later. */
export function isRefusal(message: string): boolean {
  return hasClass(message, 'overloaded', 'closed', 'refused');
}

/** Whether a value is exactly this error of a table, whichever process has reported it. */
export function isError(error: unknown, [, message]: readonly [Code, string]): boolean {
  return Object(error).message === message;
}

/** The detail that a message adds to this error of a table, or null. */
export function detailOf(message: string, [, text]: readonly [Code, string]): string | null {
  return message.startsWith(`${text}: `) ? message.slice(text.length + 2) : null;
}
