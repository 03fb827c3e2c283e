import { must } from '../../lib/assert.ts';
import { METHOD_MESSAGES } from '../gen/messages.ts';

/** The version of the session protocol: docs/reference/protocols.md. */
export const SESSION_VERSION = 1;

/** A larger frame closes its connection. The limit allows one largest request with its envelope. */
export const SESSION_FRAME_BYTES_MAX = 2_162_688;

/**
 * The client acknowledges received bytes at least this often: at half of what a stream may have in
 * flight before it waits.
 */
export const SESSION_RECEIVED_EVERY_BYTES = 32 * 1024;

/** The gateway's path for sessions. */
export const SESSION_PATH = '/v3/session';

/**
 * The gateway's paths; the index in this list is the number in proto/session.proto. The number 0 is
 * unused, and aliases have no number.
 */
export const SESSION_METHODS = ['', ...Object.keys(METHOD_MESSAGES)] as readonly (
  | SessionPath
  | ''
)[];

/** A gateway path that a session can call. */
export type SessionPath = keyof typeof METHOD_MESSAGES;

const numbers: ReadonlyMap<string, number> = new Map(
  SESSION_METHODS.map((path, number) => [path, number]),
);

/** The number of the method at a path. */
export function methodNumber(path: SessionPath): number {
  return must(numbers.get(path), `${path} has no number`);
}

/** The path of the method with a number; null if there is no such method. */
export function methodPath(number: number): SessionPath | null {
  return SESSION_METHODS[number] || null;
}
