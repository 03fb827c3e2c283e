import { ImportError } from '../browse/import/source.ts';
import { KeysChangedError } from '../browse/writer.ts';
import { OptionError } from '../client/error.ts';
import { Code, EtcdError } from '../client/index.ts';
import { StartError } from '../node/common/start_error.ts';
import { hasClass } from '../shared/api/errors/classify.ts';
import { LOGIN_ADVICE } from '../shared/api/errors/client_errors.ts';
import { CommandError } from '../shared/lib/command.ts';

/** The exit codes: etcdctl's, and from 10 on ours. */
export const Exit = {
  error: 1,
  connection: 2,
  /** etcd's code for an invalid command line. */
  usage: 2,
  input: 3,
  format: 4,
  interrupted: 5,
  notFound: 10,
  changed: 11,
  unknown: 12,
  denied: 13,
  lockLost: 14,
  lockHeld: 15,
  arguments: 128,
} as const;

/** The command cannot continue. The message has the cause, and the way out if there is one. */
export class Failure extends Error {
  override readonly name = 'Failure';
  readonly exit: number;

  constructor(message: string, exit: number = Exit.error) {
    super(message);
    this.exit = exit;
  }
}

/** The arguments are wrong. */
export function badArguments(message: string): Failure {
  return new Failure(message, Exit.arguments);
}

const REFUSED: readonly Code[] = [Code.unauthenticated, Code.permissionDenied];

/** The reason of an error without the advice that the client gives to programmers. */
export function reasonOf({ httpStatus, message }: EtcdError): string {
  // The JSON gateway of etcd 3.4 does not have all methods.
  if (httpStatus === 404) return 'this server does not offer it over HTTP';
  return message
    .replace('check the option endpoints', 'check --endpoints')
    .replace(LOGIN_ADVICE, '');
}

/**
 * The message and the exit code for the error of a call. @param hasWritten whether the command has
 * sent a write
 */
export function failureOf(error: EtcdError, hasWritten = false): Failure {
  const message = reasonOf(error);
  const isDenied = hasClass(message, 'denied', 'noToken', 'staleToken', 'wrongPassword');
  if (isDenied || REFUSED.includes(error.code)) {
    const advice = hasClass(message, 'noToken') ? ' (log in with --user name:password)' : '';
    return new Failure(`${message}${advice}`, Exit.denied);
  }
  if (hasWritten && error.outcome === 'unknown') {
    const advice = 'the outcome is unknown: read the keys before you repeat the command';
    return new Failure(`${message}; ${advice}`, Exit.unknown);
  }
  if (error.code === Code.unavailable && error.httpStatus !== undefined) {
    const advice = 'start the cluster, or name another one by --endpoints';
    return new Failure(`${message}; ${advice}`, Exit.connection);
  }
  const isLate = error.code === Code.deadlineExceeded;
  const advice = isLate ? ': the cluster did not respond within --command-timeout' : '';
  return new Failure(`${message}${advice}`, Exit.error);
}

/** The exit code and the text of any error that a user can do something about; null for others. */
export function asFailure(error: unknown, hasWritten = false): Failure | null {
  if (error instanceof Failure) return error;
  if (error instanceof EtcdError) return failureOf(error, hasWritten);
  if (error instanceof KeysChangedError) return new Failure(error.message, Exit.changed);
  // The file has changed since it was checked.
  if (error instanceof ImportError) return new Failure(error.message, Exit.input);
  if (error instanceof StartError || error instanceof CommandError)
    return new Failure(error.message);
  const isFile = error instanceof Error && 'syscall' in error;
  return error instanceof OptionError || isFile ? new Failure((error as Error).message) : null;
}
