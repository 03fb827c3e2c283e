import type { IncomingMessage } from 'node:http';
import { withoutBeta } from '../../server/gateway/http/path.ts';
import { type Method, methodNamed, methodOf } from '../../shared/api/methods.ts';
import { isUpgrade, pathOf } from './http_server.ts';

/** The flag of the v2 API and of discovery, in each spelling that Go takes for true. */
const V2_WAIT = /[?&]wait=(1|t|true)(&|$)/i;

/** Whether the response waits for events, and so may never end by itself. */
export function awaitsEvents(request: IncomingMessage): boolean {
  if (isUpgrade(request)) return false;
  const method = calledBy(request);
  return method ? method.waits || method.endless : V2_WAIT.test(request.url ?? '');
}

/** Whether the response is a stream with a JSON message in each line. */
export function hasMessages(request: IncomingMessage, { headers }: IncomingMessage): boolean {
  if (headers['content-length'] || headers['content-type'] !== 'application/json') return false;
  if ((headers['content-encoding'] ?? 'identity') !== 'identity') return false;
  const method = calledBy(request);
  return method ? method.kind !== 'unary' : awaitsEvents(request);
}

export function calledBy(request: IncomingMessage): Method | undefined {
  const path = apiPathOf(request);
  return methodOf(path) ?? methodNamed(path.slice(1));
}

/** The part of the path that names a cluster, or an empty string. */
export function clusterPathOf(request: IncomingMessage): string {
  return /^\/clusters\/[^/]+/.exec(pathOf(request))?.[0] ?? '';
}

export function apiPathOf(request: IncomingMessage): string {
  return withoutBeta(pathOf(request).slice(clusterPathOf(request).length));
}
