import type { IncomingMessage } from 'node:http';
import { KEYS_PATH } from '../../server/gateway/http/path.ts';
import { namesLease, traitsOf } from '../../server/gateway/members/body_traits.ts';
import { IDEMPOTENCY_KEY } from '../../shared/api/idempotency.ts';
import { type Repetition, repetitionOf } from '../../shared/api/second_attempt.ts';
import { isForAny } from './endpoints.ts';
import { isUpgrade } from './http_server.ts';
import { apiPathOf, calledBy } from './lasting_calls.ts';

/**
 * @param body without it, the result is what the request may turn out to be
 * @returns null if only one member may get the request
 */
export function repetitionOfRequest(
  request: IncomingMessage,
  body?: Buffer | null,
): Repetition | null {
  const hasKey = request.headers[IDEMPOTENCY_KEY] !== undefined;
  const isGet = request.method === 'GET' || request.method === 'HEAD';
  if (isGet || isUpgrade(request)) return 'harmless';
  const method = calledBy(request);
  if (method === undefined) {
    return hasKey && `${apiPathOf(request)}/`.startsWith(`${KEYS_PATH}/`) ? 'keyed' : null;
  }
  // The names of the fields show only in plain JSON.
  const isPlain = !request.headers['content-encoding'] && apiPathOf(request) === method.path;
  return repetitionOf(method, {
    hasKey,
    writes: () => !isPlain || traitsOf(`${body}`).writes,
    namesLease: () => body === undefined || namesLease(`${body}`),
  });
}

/** Whether every member of the cluster gives the same response. */
export function mayMove(request: IncomingMessage): boolean {
  return isForAny(calledBy(request) ?? { path: apiPathOf(request) });
}
