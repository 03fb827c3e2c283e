import type { IncomingMessage, ServerResponse } from 'node:http';
import { finished } from 'node:stream/promises';
import { limits } from '../../shared/config.ts';
import { within } from '../../shared/lib/timers.ts';
import { forward, namesRead } from '../front/forwarder.ts';
import { hasBody, type Route } from '../front/http_attempt.ts';
import { isUpgrade, pathOf } from '../front/http_server.ts';
import { BodyBuffer, type BodyFailure } from './body_buffer.ts';
import {
  type ErrorResponse,
  METHOD_NOT_ALLOWED,
  NOT_IMPLEMENTED,
  ownResponse,
  refusal,
} from './error_response.ts';
import { ProxyMetrics } from './proxy_metrics.ts';

export interface ReverseProxyOptions extends Route {
  readonly isReadonly: boolean;
  /** Whether members also serve the paths at which the proxy otherwise describes itself. */
  readonly isTransparent?: boolean;
}

/** The responses to rejected bodies, with the messages of Go's server if it has one. */
const BODY_FAILURES: Readonly<Record<BodyFailure, readonly [status: number, text: string]>> = {
  'too large': [413, 'failed to read request body: http: request body too large'],
  'too many': [503, 'failed to read request body: too many requests in flight'],
  gone: [400, 'failed to read request body: unexpected EOF'],
};

/** The rules of etcd's proxy around the forwarder: its own pages, its errors and its metrics. */
export class ReverseProxy {
  readonly #options: ReverseProxyOptions;
  readonly #metrics = new ProxyMetrics();
  readonly #bodies = new BodyBuffer();

  constructor(options: ReverseProxyOptions) {
    this.#options = options;
  }

  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const own = this.#ownResponse(request) ?? (await this.#forward(request, response));
    if (own === null || response.destroyed || response.headersSent) return;
    const length = ['Content-Length', String(Buffer.byteLength(own.body))];
    response.writeHead(own.status, [...own.headers, ...length]).write(own.body);
    // The end may close the connection, and a client that is still sending would get a reset.
    if (hasBody(request) && !request.complete) {
      await within(limits.discardMs, finished(request.resume())).catch(() => undefined);
    }
    response.end();
  }

  /** The proxy's own response, or null if the request is for a member. */
  #ownResponse(request: IncomingMessage): ErrorResponse | null {
    const { endpoints, isReadonly, isTransparent = false } = this.#options;
    const path = pathOf(request);
    if (path === '/metrics' && !isTransparent)
      return ownResponse('text/plain; version=0.0.4', this.#metrics.render());
    if (isReadonly && !isAllowedToReaders(request)) return NOT_IMPLEMENTED;
    if (path !== '/v2/config/local/proxy' || isTransparent) return null;
    if (request.method !== 'GET') return METHOD_NOT_ALLOWED;
    const urls = endpoints.available.map(({ url }) => url);
    return ownResponse('text/plain; charset=utf-8', `${JSON.stringify({ endpoints: urls })}\n`);
  }

  /** @returns the error to send, or null if a member responds */
  async #forward(
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<ErrorResponse | null> {
    const metrics = this.#metrics;
    const startMs = performance.now();
    const { method = 'GET' } = request;
    const path = pathOf(request);
    metrics.received(method);
    const body = await this.#bodies.read(request);
    if (typeof body === 'string') {
      // The rest of the body may stay unread, so the connection cannot be reused.
      response.shouldKeepAlive = false;
      return refusal(...BODY_FAILURES[body], path, true);
    }
    const sent = forward(request, response, this.#options, body);
    const { isAnswered, failures, isNothingDone } = await sent.finally(() =>
      this.#bodies.release(body),
    );
    for (const _ of failures) metrics.dropped(method, 'failed_sending_request');
    if (isAnswered) {
      metrics.handled(method, response.statusCode, startMs);
      return null;
    }
    const isEmpty = failures.length === 0 && !response.destroyed;
    metrics.dropped(method, isEmpty ? 'zero_endpoints' : 'failed_getting_response');
    if (isEmpty) return refusal(503, 'zero endpoints currently available', path, true);
    const text = `unable to get response from ${failures.length} endpoint(s)`;
    return refusal(502, text, path, isNothingDone);
  }
}

function isAllowedToReaders(request: IncomingMessage): boolean {
  // A snapshot has more than readers may see: password hashes, and the keys of all v2 users.
  if (pathOf(request).endsWith('/maintenance/snapshot') && namesRead(request)) return false;
  // A WebSocket begins with a GET, but calls the method of its path, and a session calls any.
  if (isUpgrade(request) || request.method === 'POST') return namesRead(request);
  return request.method === 'GET';
}
