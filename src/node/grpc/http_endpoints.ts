import {
  createServer,
  type IncomingMessage,
  request as requestHttp,
  type Server,
  type ServerResponse,
} from 'node:http';
import { request as requestHttps } from 'node:https';
import { type Duplex, pipeline } from 'node:stream';
import { Code } from '../../api/error.ts';
import { messageOf } from '../../lib/error.ts';
import type { Endpoints } from '../front/endpoints.ts';

/** A cluster that does not respond within this time is unhealthy. */
const RESPONSE_TIMEOUT_MS = 8_000;

const GATEWAY = /^\/v3(alpha|beta)?\//;

/**
 * The HTTP endpoints of a standalone gRPC proxy: its own metrics, and the health, the version and
 * the JSON gateway of the cluster. etcd's gRPC proxy also serves /metrics and /health.
 */
export class HttpEndpoints {
  readonly #endpoints: Endpoints;
  readonly #metrics: () => string;
  readonly #server: Server;

  constructor(endpoints: Endpoints, metrics: () => string) {
    this.#endpoints = endpoints;
    this.#metrics = metrics;
    this.#server = createServer((request, response) => {
      this.#respond(request, response).catch((error: unknown) => {
        response.writeHead(503, { 'content-type': 'application/json' });
        response.end(JSON.stringify({ health: 'false', reason: messageOf(error) }));
      });
    });
  }

  connected(connection: Duplex): void {
    this.#server.emit('connection', connection);
  }

  async isHealthy(): Promise<boolean> {
    return this.#fetch('/health').then(
      ({ ok }) => ok,
      () => false,
    );
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const path = request.url?.split('?')[0];
    if (path === '/metrics') {
      response.setHeader('content-type', 'text/plain; version=0.0.4');
      response.end(this.#metrics());
    } else if (path === '/health' || path === '/proxy/health' || path === '/version') {
      const answer = await this.#fetch(path === '/version' ? path : '/health');
      response.writeHead(answer.status, { 'content-type': 'application/json' });
      response.end(await answer.text());
    } else if (path !== undefined && GATEWAY.test(path)) {
      this.#relay(request, response);
    } else {
      response.writeHead(404, { 'content-type': 'text/plain' });
      response.end('404 page not found\n');
    }
  }

  /** Relays a call of the JSON gateway to the cluster. Both bodies may be endless streams. */
  #relay(request: IncomingMessage, response: ServerResponse): void {
    const url = this.#endpoints.current;
    const send = url.startsWith('https:') ? requestHttps : requestHttp;
    const { host, ...headers } = request.headers;
    if (host !== undefined) headers['x-forwarded-host'] ??= host;
    const { method = 'GET' } = request;
    const relayed = send(url + request.url, { method, headers }, (answer) => {
      response.writeHead(answer.statusCode ?? 502, answer.headers);
      response.flushHeaders();
      pipeline(answer, response, () => undefined);
    });
    relayed.on('error', (error) => {
      if (response.headersSent) return response.destroy();
      this.#endpoints.failed(url);
      sendUnavailable(response, error);
    });
    response.on('close', () => relayed.destroy());
    request.pipe(relayed);
  }

  /** Fetches a page from the first endpoint that can be reached. */
  async #fetch(path: string): Promise<Response> {
    for (let left = this.#endpoints.count; ; left--) {
      const url = this.#endpoints.current;
      try {
        return await fetch(url + path, { signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) });
      } catch (error) {
        this.#endpoints.failed(url);
        if (left <= 1) throw error;
      }
    }
  }
}

/** Responds in the format of the gateway's own errors. */
function sendUnavailable(response: ServerResponse, cause: Error): void {
  const message = `the cluster cannot be reached: ${cause.message}`;
  response.writeHead(503, { 'content-type': 'application/json' });
  response.end(JSON.stringify({ error: message, code: Code.unavailable, message }));
}
