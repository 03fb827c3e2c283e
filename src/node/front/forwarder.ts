import type { IncomingMessage, ServerResponse } from 'node:http';
import { withoutBeta } from '../../server/gateway/http/path.ts';
import { mayRepeat, outcomeOfLoss } from '../../shared/api/errors/outcome.ts';
import { isRead } from '../../shared/api/methods.ts';
import { NOTHING_DONE } from '../../shared/api/stream_call.ts';
import { httpLimits } from '../../shared/config/http.ts';
import { closeSoon } from './connection.ts';
import { type Answered, hasBody, type Route } from './http_attempt.ts';
import { HttpAttempts, hasChoice } from './http_attempts.ts';
import { bodyOf } from './http_call.ts';
import { endToEndHeaders } from './http_headers.ts';
import { isUpgrade, pathOf } from './http_server.ts';
import { hasMessages } from './lasting_calls.ts';
import { relayLines } from './relay_lines.ts';
import { repetitionOfRequest } from './repetition.ts';

/** What has become of a request. */
export interface Forwarded {
  /** Whether the response of a member has begun. If not, the caller must respond. */
  readonly isAnswered: boolean;
  /** Why each member that was tried has failed. */
  readonly failures: readonly string[];
  /** Whether the request has certainly had no effect, if it is not answered. */
  readonly isNothingDone: boolean;
}

/**
 * Forwards a request, also one for a WebSocket, and streams the response back. A second member gets
 * the request only if the first received none of it, if the first reports that it had no effect, or
 * if the request is read-only. {@link HttpAttempts} deals with a member that is silent.
 * @param read the whole body, if the caller has read it. One that is streamed is sent only once.
 */
export async function forward(
  request: IncomingMessage,
  response: ServerResponse,
  route: Route,
  read: Buffer | null = null,
): Promise<Forwarded> {
  const bytes = read === null ? bytesToKeep(request, route) : 0;
  const body = bytes > 0 ? await bodyOf(request, bytes) : read;
  const isKept = body !== null || !hasBody(request);
  const isRepeatable = isKept && changesNothing(request);
  const failures: string[] = [];
  const { socket: client } = request;
  const attempts = new HttpAttempts(response, route, body, isKept);
  const { order, waiter } = attempts;
  response.once('close', () => attempts.end('the client has disconnected'));
  for (const endpoint of order) {
    if (client.destroyed) break;
    const outcome = await attempts.send(endpoint);
    if (waiter !== null && response.headersSent) {
      void waiter.finish(outcome);
      return { isAnswered: true, failures, isNothingDone: false };
    }
    if ('answer' in outcome) {
      const { answer } = outcome;
      const isRefused = answer.headers[NOTHING_DONE[0].toLowerCase()] !== undefined;
      if (isRefused && isKept && endpoint !== order.at(-1)) {
        answer.resume();
        continue;
      }
      relay(outcome, response);
      return { isAnswered: true, failures, isNothingDone: false };
    }
    if (client.destroyed || response.writableEnded) break;
    failures.push(outcome.reason);
    route.endpoints.failed(endpoint, outcome.reason);
    if (!mayRepeat(outcomeOfLoss(outcome.isSent), isRepeatable)) {
      return { isAnswered: false, failures, isNothingDone: false };
    }
  }
  // The server itself responds to a body that turns out to be malformed.
  return { isAnswered: response.writableEnded, failures, isNothingDone: true };
}

/** The length of a body that a second member may need; otherwise 0. */
function bytesToKeep(request: IncomingMessage, route: Route): number {
  if (!hasBody(request) || !hasChoice(request, route)) return 0;
  const bytes = Number(request.headers['content-length'] ?? 0);
  return bytes <= httpLimits.callBytesMax && repetitionOfRequest(request) !== null ? bytes : 0;
}

function changesNothing(request: IncomingMessage): boolean {
  const { method } = request;
  if (method !== 'POST') return method === 'GET' || method === 'HEAD' || method === 'OPTIONS';
  return namesRead(request);
}

/** Whether the path is that of a method without effects. */
export function namesRead(request: IncomingMessage): boolean {
  return isRead(withoutBeta(pathOf(request)));
}

/**
 * Streams a response back. If it breaks off, so does the client's, which thus never seems complete.
 */
function relay({ answer, switched }: Answered, response: ServerResponse): void {
  if (response.headersSent) return void (switched ?? answer).destroy();
  const request = response.req;
  const headers = endToEndHeaders(answer.rawHeaders);
  if (switched) headers.push('Connection', 'Upgrade', 'Upgrade', 'websocket');
  // The member has given up on the body, so the client must not go on with it for ever.
  else if (!request.complete && request.headers['content-length'])
    headers.push('Connection', 'close');
  response.writeHead(answer.statusCode ?? 502, answer.statusMessage ?? '', headers);
  // A response without a length may take long, so its head is sent immediately.
  if (answer.headers['content-length'] === undefined) response.flushHeaders();
  // Not by pipeline(), which creates an error with its stack for every response.
  if (!switched) {
    answer.on('error', () => response.destroy());
    return hasMessages(request, answer) ? relayLines(answer, response) : void answer.pipe(response);
  }
  const client = request.socket;
  switched.on('error', () => client.destroy()).on('close', () => closeSoon(client));
  client.on('close', () => switched.destroy());
  if (isUpgrade(request)) client.pipe(switched).pipe(client);
  else switched.destroy();
}
