import type { IncomingMessage, ServerResponse } from 'node:http';
import { type Duplex, pipeline } from 'node:stream';
import { mayRepeat, outcomeOfLoss } from '../../api/outcome.ts';
import { isRead } from '../../api/read_methods.ts';
import { NOTHING_DONE } from '../../api/stream_call.ts';
import { BodyBuffer, type BodyFailure } from './body_buffer.ts';
import type { Director } from './director.ts';
import {
  type ErrorResponse,
  METHOD_NOT_ALLOWED,
  NOT_IMPLEMENTED,
  ownResponse,
  refusal,
  statusText,
} from './error_response.ts';
import { endToEndHeaders, headText, requestHeaders, type Sender } from './http_headers.ts';
import type { ProxyMetrics } from './proxy_metrics.ts';
import {
  type Connections,
  type Outcome,
  type Outgoing,
  UpstreamRequest,
} from './upstream_request.ts';

export interface ReverseProxyParts {
  readonly director: Director;
  readonly connections: Connections;
  readonly metrics: ProxyMetrics;
  readonly isReadonly: boolean;
  /** Whether members also serve the paths at which the proxy otherwise describes itself. */
  readonly isTransparent?: boolean;
}

/** A client that waits for a response and may disconnect. */
interface Client {
  /** Calls back once when the client disconnects, or at once if it already has. */
  onDisconnect(callback: () => void): void;
}

type Delivered =
  Exclude<Outcome, { kind: 'failure' }> | { kind: 'refused'; refusal: ErrorResponse };

/** The responses to rejected bodies, with the messages of Go's server if it has one. */
const BODY_FAILURES: Readonly<Record<BodyFailure, readonly [status: number, text: string]>> = {
  'too large': [413, 'failed to read request body: http: request body too large'],
  'too many': [503, 'failed to read request body: too many requests in flight'],
  gone: [400, 'failed to read request body: unexpected EOF'],
};

/**
 * Forwards requests to members and streams their responses back. A second member gets a request
 * only if the first received none of it, if the first reports that it had no effect, or if the
 * request is read-only. The proxy never repeats a request that may have had an effect.
 */
export class ReverseProxy {
  readonly #parts: ReverseProxyParts;
  readonly #bodies = new BodyBuffer();

  constructor(parts: ReverseProxyParts) {
    this.#parts = parts;
  }

  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { metrics } = this.#parts;
    const startMs = performance.now();
    const { method = 'GET', url = '/' } = request;
    const path = pathOf(url);
    const own = this.#ownResponse(method, path);
    if (own !== null) return send(response, own);
    metrics.received(method);
    const body = await this.#bodies.read(request);
    if (typeof body === 'string') {
      const [status, text] = BODY_FAILURES[body];
      // The rest of the body stays unread, so the connection cannot be reused.
      response.shouldKeepAlive = false;
      return send(response, refusal(status, text, path, true));
    }
    const delivered = await this.#deliver(
      {
        method,
        path: url,
        headersFor: (host) =>
          requestHeaders(request.rawHeaders, host, senderOf(request), body?.length ?? null),
        body,
        isRepeatable: isRepeatable(method, path),
      },
      clientOf(response),
    ).finally(() => this.#bodies.release(body));
    if (delivered.kind === 'refused') return send(response, delivered.refusal);
    if (delivered.kind === 'switched') {
      delivered.socket.destroy();
      return send(response, refusal(502, 'unexpected switch of protocols', path, false));
    }
    const answer = delivered.response;
    metrics.handled(method, answer.statusCode ?? 502, startMs);
    relay(answer, response);
  }

  /** Forwards a request for a WebSocket. */
  async upgrade(request: IncomingMessage, client: Duplex, head: Buffer): Promise<void> {
    const { metrics, isReadonly } = this.#parts;
    const startMs = performance.now();
    const { method = 'GET', url = '/' } = request;
    const path = pathOf(url);
    client.on('error', () => client.destroy());
    metrics.received(method);
    // Other WebSockets can call any method, including writes.
    if (isReadonly && path !== '/v3/watch') return sendRaw(client, NOT_IMPLEMENTED);
    const { upgrade = '' } = request.headers;
    const delivered = await this.#deliver(
      {
        method,
        path: url,
        headersFor: (host) => [
          ...requestHeaders(request.rawHeaders, host, senderOf(request), null),
          ...['Connection', 'Upgrade', 'Upgrade', upgrade],
        ],
        body: null,
        isRepeatable: true,
      },
      clientOf(client),
    );
    if (delivered.kind === 'refused') return sendRaw(client, delivered.refusal);
    const answer = delivered.response;
    metrics.handled(method, answer.statusCode ?? 502, startMs);
    if (delivered.kind === 'switched') join(delivered, client, head, upgrade);
    else relayRaw(answer, client);
  }

  /** The proxy's own response, or null if the request is for a member. */
  #ownResponse(method: string, path: string): ErrorResponse | null {
    const { director, metrics, isReadonly, isTransparent = false } = this.#parts;
    if (path === '/metrics' && !isTransparent)
      return ownResponse('text/plain; version=0.0.4', metrics.render());
    const isRefused = isReadonly && method !== 'GET' && !(method === 'POST' && isReadStream(path));
    if (isRefused) return NOT_IMPLEMENTED;
    if (path !== '/v2/config/local/proxy' || isTransparent) return null;
    if (method !== 'GET') return METHOD_NOT_ALLOWED;
    const endpoints = director.available.map(({ url }) => url);
    return ownResponse('text/plain; charset=utf-8', `${JSON.stringify({ endpoints })}\n`);
  }

  async #deliver(outgoing: Outgoing, client: Client): Promise<Delivered> {
    const { director, connections, metrics } = this.#parts;
    const { method } = outgoing;
    const path = pathOf(outgoing.path);
    const endpoints = director.available;
    let current: UpstreamRequest | null = null;
    let isDisconnected = false;
    client.onDisconnect(() => {
      isDisconnected = true;
      current?.end('the client has disconnected');
    });
    if (endpoints.length === 0) {
      metrics.dropped(method, 'zero_endpoints');
      return refused(refusal(503, 'zero endpoints currently available', path, true));
    }
    let isNothingDone = true;
    let tried = 0;
    for (const endpoint of endpoints) {
      if (isDisconnected) break;
      tried++;
      current = new UpstreamRequest(endpoint, outgoing, connections);
      const outcome = await current.outcome;
      const isLast = tried === endpoints.length;
      if (outcome.kind !== 'failure') {
        if (isLast || outcome.kind !== 'answer' || !hadNoEffect(outcome.response)) return outcome;
        outcome.response.resume();
        continue;
      }
      if (isDisconnected) break;
      metrics.dropped(method, 'failed_sending_request');
      director.failed(endpoint, outcome.reason);
      if (!mayRepeat(outcomeOfLoss(!outcome.isUnsent), outgoing.isRepeatable)) {
        isNothingDone = false;
        break;
      }
    }
    metrics.dropped(method, 'failed_getting_response');
    const text = `unable to get response from ${tried} endpoint(s)`;
    return refused(refusal(502, text, path, isNothingDone));
  }
}

function clientOf(connection: ServerResponse | Duplex): Client {
  const onDisconnect = (callback: () => void): void => {
    if (connection.destroyed) callback();
    else connection.once('close', callback);
  };
  return { onDisconnect };
}

function refused(response: ErrorResponse): Delivered {
  return { kind: 'refused', refusal: response };
}

/** Whether a request has no effect. */
function isRepeatable(method: string, path: string): boolean {
  if (method === 'GET' || method === 'HEAD' || method === 'OPTIONS') return true;
  return method === 'POST' && isReadStream(path);
}

function isReadStream(path: string): boolean {
  return isRead(path) || path === '/v3/watch';
}

function hadNoEffect({ headers }: IncomingMessage): boolean {
  return headers[NOTHING_DONE[0].toLowerCase()] !== undefined;
}

/** The path without the query. */
function pathOf(url: string): string {
  const end = url.indexOf('?');
  return end < 0 ? url : url.slice(0, end);
}

function senderOf({ socket }: IncomingMessage): Sender {
  const scheme = 'encrypted' in socket ? 'https' : 'http';
  return { address: socket.remoteAddress ?? 'unknown', scheme };
}

function send(response: ServerResponse, { status, headers, body }: ErrorResponse): void {
  if (response.destroyed) return;
  const length = ['Content-Length', String(Buffer.byteLength(body))];
  response.writeHead(status, statusText(status), [...headers, ...length]);
  response.end(body);
}

function sendRaw(client: Duplex, { status, headers, body }: ErrorResponse): void {
  const length = `Content-Length: ${Buffer.byteLength(body)}`;
  client.end(headText(status, statusText(status), headers, length, 'Connection: close') + body);
}

/**
 * Streams a response back. If it breaks off, so does the client's, which thus never seems complete.
 */
function relay(answer: IncomingMessage, response: ServerResponse): void {
  const headers = endToEndHeaders(answer.rawHeaders);
  response.writeHead(answer.statusCode ?? 502, answer.statusMessage ?? '', headers);
  // A response without a length may take long, so its head is sent immediately.
  if (answer.headers['content-length'] === undefined) response.flushHeaders();
  pipeline(answer, response, () => {});
}

/** Does the same for a client that requested a WebSocket but got an ordinary response. */
function relayRaw(answer: IncomingMessage, client: Duplex): void {
  const { statusCode = 502, statusMessage = '', rawHeaders } = answer;
  client.write(
    headText(statusCode, statusMessage, endToEndHeaders(rawHeaders), 'Connection: close'),
  );
  pipeline(answer, client, () => {});
}

/** Connects the client and the member, byte by byte, until either side ends. */
function join(
  { response, socket, head }: Extract<Outcome, { kind: 'switched' }>,
  client: Duplex,
  clientHead: Buffer,
  upgrade: string,
): void {
  const headers = endToEndHeaders(response.rawHeaders);
  const agreed = ['Connection: Upgrade', `Upgrade: ${response.headers.upgrade ?? upgrade}`];
  client.write(headText(101, 'Switching Protocols', headers, ...agreed));
  if (head.length > 0) client.write(head);
  if (clientHead.length > 0) socket.write(clientHead);
  pipeline(socket, client, () => {});
  pipeline(client, socket, () => {});
}
