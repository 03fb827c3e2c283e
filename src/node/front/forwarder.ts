import type { ClientRequest, IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { withoutBeta } from '../../server/gateway/http/path.ts';
import { CERTIFICATE_HEADER } from '../../shared/api/auth/certificate_token.ts';
import { mayRepeat, outcomeOfLoss } from '../../shared/api/errors/outcome.ts';
import { isRead } from '../../shared/api/methods.ts';
import { NOTHING_DONE } from '../../shared/api/stream_call.ts';
import { closeSoon, credentials, reset } from './connection.ts';
import type { Endpoint, Endpoints, RequestInFlight } from './endpoints.ts';
import { endToEndHeaders, requestHeaders } from './http_headers.ts';
import { isUpgrade, pathOf } from './http_server.ts';
import { hasMessages } from './lasting_calls.ts';
import { relayLines } from './relay_lines.ts';

/** In milliseconds; 0 for no timeout. */
export interface Timeouts {
  readonly dialMs: number;
  readonly writeMs: number;
  readonly readMs: number;
}

export interface Route {
  readonly endpoints: Endpoints;
  readonly timeouts?: Timeouts;
  /** Whether the member gets the Host of the client, because the client has addressed it. */
  readonly keepsHost?: boolean;
}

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
 * if the request is read-only.
 * @param body the whole body; without it the body is streamed, and so can be sent only once
 */
export async function forward(
  request: IncomingMessage,
  response: ServerResponse,
  route: Route,
  body: Buffer | null = null,
): Promise<Forwarded> {
  const isKept = body !== null || !hasBody(request);
  const isRepeatable = isKept && changesNothing(request);
  const failures: string[] = [];
  const { socket: client } = request;
  const { available } = route.endpoints;
  let attempt: Attempt | null = null;
  response.once('close', () => attempt?.end('the client has disconnected'));
  for (const endpoint of available) {
    if (client.destroyed) break;
    attempt = new Attempt(endpoint, request, body, route, isRepeatable);
    const outcome = await attempt.outcome;
    if ('answer' in outcome) {
      const { answer } = outcome;
      const isRefused = answer.headers[NOTHING_DONE[0].toLowerCase()] !== undefined;
      if (isRefused && isKept && endpoint !== available.at(-1)) {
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

/** What follows the request for a WebSocket is no body, and waits until the member has agreed. */
export function hasBody(request: IncomingMessage): boolean {
  if (isUpgrade(request)) return false;
  const { headers } = request;
  return headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined;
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

interface Answered {
  readonly answer: IncomingMessage;
  /** The connection, if the member has accepted a WebSocket. */
  readonly switched?: Duplex;
}

type Outcome = Answered | { readonly isSent: boolean; readonly reason: string };

/** A request to one member. */
class Attempt implements RequestInFlight {
  readonly startedMs = performance.now();
  readonly isRepeatable: boolean;
  readonly outcome: Promise<Outcome>;
  readonly #sent: ClientRequest;
  #isSent = false;

  constructor(
    endpoint: Endpoint,
    request: IncomingMessage,
    body: Buffer | null,
    { timeouts, keepsHost }: Route,
    isRepeatable: boolean,
  ) {
    const { method = 'GET', url = '/', headers } = request;
    const host = keepsHost ? (headers.host ?? '') : endpoint.host;
    const sent = endpoint.request(method, url, headersOf(request, host, body));
    this.#sent = sent;
    this.isRepeatable = isRepeatable;
    endpoint.inFlight.add(this);
    this.outcome = new Promise<Outcome>((resolve) => {
      sent.once('response', (answer) => resolve({ answer }));
      sent.once('upgrade', (answer, switched, head) => {
        switched.unshift(head);
        resolve({ answer, switched });
      });
      // The listener stays for later errors, which do not change the outcome.
      sent.on('error', ({ message }) => resolve({ isSent: this.#isSent, reason: message }));
    }).finally(() => endpoint.inFlight.delete(this));
    const { dialMs = 0, writeMs = 0, readMs = 0 } = timeouts ?? {};
    if (readMs > 0) sent.setTimeout(readMs, () => this.end('i/o timeout'));
    // The body stays unread until there is a connection, so that another member can still get it.
    const send = (): void => {
      this.#isSent = true;
      if (body !== null || !hasBody(request))
        return void sent.end(body ?? undefined, this.#within(writeMs));
      // The member's time limit for the body begins with the head.
      if (request.readableLength === 0) sent.flushHeaders();
      request.pipe(sent).on('close', () => request.resume());
    };
    sent.once('socket', (socket) => {
      if (!socket.connecting) return send();
      const connected = 'encrypted' in socket ? 'secureConnect' : 'connect';
      socket.once(connected, this.#within(dialMs));
      // An earlier listener may have refused the certificate of the member.
      socket.once(connected, () => socket.destroyed || send());
    });
  }

  /** Aborts the request. A complete response is not affected. */
  end(reason: string): void {
    const { destroyed, socket } = this.#sent;
    if (destroyed) return;
    this.#sent.emit('error', new Error(reason));
    // Only a reset tells the member that the client has disconnected.
    if (socket !== null) reset(socket);
    this.#sent.destroy();
  }

  /** Aborts the request unless the returned function is called in time. */
  #within(timeoutMs: number): () => void {
    if (timeoutMs === 0) return () => undefined;
    const timer = setTimeout(() => this.end('i/o timeout'), timeoutMs).unref();
    return () => clearTimeout(timer);
  }
}

function headersOf(request: IncomingMessage, host: string, body: Buffer | null): string[] {
  const { socket, rawHeaders, headers } = request;
  const scheme = 'encrypted' in socket ? 'https' : 'http';
  const sent = requestHeaders(rawHeaders, host, { address: socket.remoteAddress, scheme });
  const credential = credentials.get(socket);
  if (credential) sent.push(CERTIFICATE_HEADER, credential);
  if (isUpgrade(request)) return [...sent, 'Connection', 'Upgrade', 'Upgrade', 'websocket'];
  if (body === null && headers['transfer-encoding'])
    return [...sent, 'Transfer-Encoding', 'chunked'];
  return [...sent, 'Content-Length', String(body?.length ?? headers['content-length'] ?? 0)];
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
