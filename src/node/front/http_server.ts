import {
  createServer,
  type IncomingMessage,
  type Server,
  ServerResponse,
  STATUS_CODES,
} from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { httpLimits } from '../../shared/config/http.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { hostInUrl } from '../common/listen_url.ts';
import { closeSoon } from './connection.ts';
import { respellFirstHead } from './first_head.ts';
import { pairs, values, without } from './http_headers.ts';
import type { Adapter } from './port.ts';

const HOST = /^[\w.~:[\]%-]*$/;

/** Handles a request whose target is a path and that has exactly one Host. */
export type HttpHandler = (request: IncomingMessage, response: ServerResponse) => Promise<void>;

export interface HttpServerOptions {
  /** How long a client may take to send a request. Without it a body may be an endless stream. */
  readonly requestTimeout?: number;
  /** How long a connection may stay open without a request; 0 for ever. */
  readonly keepAliveTimeout?: number;
  /** Whether a client that has ended its side still gets its response. */
  readonly isHalfOpen?: boolean;
  /** Reports an error of the handler, which concerns a single connection and closes it. */
  readonly warning?: (text: string) => void;
}

/**
 * Node's HTTP server on the connections of a port. It responds to malformed requests and
 * `OPTIONS *` itself. A request for a WebSocket reaches the handler like any other. The handler
 * gets the requests of a connection one at a time, so that pipelined ones take effect in order.
 *
 * Only Node parses HTTP/1, although a parser for the common calls alone would be faster. Two
 * parsers on one port can disagree on where a request ends, and so let one request hide in another.
 * For the same reason the forwarder writes each request anew, with its own framing.
 */
export class HttpServer implements Adapter {
  readonly #server: Server;
  readonly #handler: HttpHandler;
  readonly #warning: (text: string) => void;
  /** The response to the latest request of each open connection. */
  readonly #newest = new Map<Duplex, ServerResponse>();
  /** How many pipelined requests of a connection wait for their turn. */
  readonly #waiting = new WeakMap<Duplex, number>();

  constructor(handler: HttpHandler, options: HttpServerOptions = {}) {
    const { requestTimeout = 0, isHalfOpen = false, warning = console.warn } = options;
    this.#handler = handler;
    this.#warning = warning;
    const server = createServer({
      maxHeaderSize: httpLimits.headBytesMax,
      // normalize() checks for the header, which HTTP/1.0 does not require.
      requireHostHeader: false,
      requestTimeout,
      headersTimeout: httpLimits.headMs,
      keepAliveTimeout: options.keepAliveTimeout ?? httpLimits.idleClientMs,
    });
    // Node's types lack the options.
    this.#server = Object.assign(server, {
      httpAllowHalfOpen: isHalfOpen,
      // Since Node 26 the body of an upgrade is not on the socket, so #upgrade cannot replay it.
      shouldUpgradeCallback: (request: IncomingMessage) =>
        isUpgrade(request) || request.method === 'CONNECT',
    });
    server.on('request', (request, response) => this.#received(request, response));
    server.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head));
    server.on('connect', (_request, socket) => closeWith(socket, 405, 'this is not a proxy'));
    server.on('clientError', (error, socket) => this.#malformed(error, socket));
    // Node enforces the timeouts from this event on.
    server.emit('listening');
  }

  take(socket: Duplex): void {
    respellFirstHead(socket, (isLate) => {
      if (isLate) return closeWith(socket, 408, 'Request timeout');
      this.#server.emit('connection', socket);
      socket.resume();
    });
  }

  /** Waits for the responses that have not begun or have an end. Streams could take forever. */
  drain(): Promise<unknown> {
    this.#server.closeIdleConnections();
    const finite = [...this.#newest.values()].filter((response) => {
      return !response.closed && !isUpgrade(response.req) && !response.chunkedEncoding;
    });
    return Promise.all(
      finite.map((response) => new Promise((sent) => response.once('close', sent))),
    );
  }

  close(): void {
    this.#server.close();
  }

  #received(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    if (!this.#newest.has(socket)) {
      socket.once('close', () => this.#newest.delete(socket));
      // Node forgets that the client has ended its side if a handler removes the Connection header.
      socket.once('end', () => this.#newest.get(socket)?.once('finish', () => closeSoon(socket)));
    }
    this.#newest.set(socket, response);
    if (response.socket !== null) return this.#serve(request, response);
    this.#countWaiting(socket, 1);
    // Node gives a response the socket when the one before it is sent, and then flushes it.
    response.once('socket', () =>
      process.nextTick(() => {
        this.#countWaiting(socket, -1);
        if (!response.headersSent) this.#serve(request, response);
      }),
    );
  }

  /** Stops reading while many requests wait. Node itself stops only for unsent responses. */
  #countWaiting(socket: Duplex, change: number): void {
    const isFull = (): boolean => (this.#waiting.get(socket) ?? 0) >= httpLimits.pipelinedMax;
    // Node resumes the socket after each request.
    if (!this.#waiting.has(socket)) socket.on('resume', () => isFull() && socket.pause());
    const wasFull = isFull();
    this.#waiting.set(socket, (this.#waiting.get(socket) ?? 0) + change);
    if (isFull()) socket.pause();
    else if (wasFull) socket.resume();
  }

  #serve(request: IncomingMessage, response: ServerResponse): void {
    const fault = normalize(request);
    if (fault !== null) return refuse(response, 400, fault);
    if (request.url === '*') {
      if (request.method !== 'OPTIONS') return refuse(response, 400, 'malformed request target');
      return void response.writeHead(200, { 'Content-Length': '0' }).end();
    }
    this.#handler(request, response).catch((error: unknown) => {
      this.#warning(`a request failed: ${messageOf(error)}`);
      response.destroy();
    });
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    if (socket.destroyed) return;
    // The client may not have waited for the responses to its earlier requests.
    const earlier = this.#newest.get(socket);
    if (earlier?.closed === false) {
      return void earlier.once('close', () => this.#upgrade(request, socket, head));
    }
    socket.unshift(head);
    if (!isUpgrade(request)) {
      // Node before 22.21 ignores the callback. Without these headers it is an ordinary request.
      const { method, url, httpVersion, rawHeaders } = request;
      const kept = [...pairs(without(rawHeaders, /^(upgrade|connection)$/i))].map((pair) =>
        pair.join(': '),
      );
      socket.unshift(
        [`${method} ${url} HTTP/${httpVersion}`, ...kept, '\r\n'].join('\r\n'),
        'latin1',
      );
      return this.take(socket);
    }
    // Node's server has let go of the connection, which ends with a response other than 101.
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    response.assignSocket(socket as Socket);
    socket.on('drain', () => response.emit('drain'));
    response.once('finish', () => closeSoon(socket));
    this.#received(request, response);
  }

  #malformed(error: NodeJS.ErrnoException, socket: Duplex): void {
    const status = STATUS_OF[error.code ?? ''] ?? (error.code?.startsWith('HPE_') ? 400 : null);
    if (status === null) return void socket.destroy();
    const response = this.#newest.get(socket);
    // A client repeats a request on a new connection if a used one closes, and there it is respelt.
    if (response?.writableFinished && isBeyondAscii(error)) return closeSoon(socket);
    // The last response of the connection is already being sent, and waits for no body.
    const isLast = response?.headersSent === true && !response.shouldKeepAlive;
    if (isLast && (response.writableEnded || response.req.complete)) return;
    // Earlier requests get their responses first, or the client would take the error for one.
    if (response === undefined || response.writableFinished)
      closeWith(socket, status, error.message);
    else if (!response.req.complete) refuse(response, status, error.message);
    else response.once('close', () => closeWith(socket, status, error.message));
  }
}

/** Whether the client requests a WebSocket. */
export function isUpgrade({ method, headers }: IncomingMessage): boolean {
  const isAsked = /\bupgrade\b/i.test(headers.connection ?? '');
  return isAsked && method === 'GET' && headers.upgrade?.toLowerCase() === 'websocket';
}

/** The path without the query. */
export function pathOf({ url = '' }: IncomingMessage): string {
  return url.split('?', 1)[0] ?? '';
}

/**
 * Converts a request to the form that the handlers expect: the target is a path (or `*`), and there
 * is exactly one Host. The host of an absolute URL takes precedence (RFC 9112, 3.2.2). If an
 * HTTP/1.0 client sends none, the host is the address to which it has connected.
 * @returns null, or why the request is invalid, with the message of Go's server if it has one
 */
function normalize(request: IncomingMessage): string | null {
  const { url = '', rawHeaders, headers, httpVersion } = request;
  const hosts = values(rawHeaders, 'host');
  if (hosts.length > 1) return 'too many Host headers';
  if (hosts.length === 0 && httpVersion !== '1.0') return 'missing required Host header';
  const coding = headers['transfer-encoding'];
  if (coding !== undefined && coding.toLowerCase() !== 'chunked') {
    return `unsupported transfer encoding "${coding}"; "chunked" is supported`;
  }
  if (coding !== undefined && httpVersion === '1.0') return 'HTTP/1.0 has no transfer encodings';
  const whole = /^https?:\/\/([^/?#]*)(.*)$/i.exec(url);
  const path = whole === null ? url : (whole[2] ?? '').replace(/^(?!\/)/, '/');
  if (path !== '*' && !path.startsWith('/')) return 'malformed request target';
  const host = whole?.[1] ?? headers.host ?? '';
  if (!HOST.test(host)) return 'malformed Host header';
  request.url = path;
  if (host === headers.host && host !== '') return null;
  const { localAddress = 'localhost', localPort = 80 } = request.socket;
  headers.host = host === '' ? `${hostInUrl(localAddress)}:${localPort}` : host;
  request.rawHeaders = [...without(rawHeaders, /^host$/i), 'Host', headers.host];
  return null;
}

/** Whether the parser has stopped at a character of the URL that is not ASCII. */
function isBeyondAscii(
  error: NodeJS.ErrnoException & { rawPacket?: Buffer; bytesParsed?: number },
) {
  return (
    error.code === 'HPE_INVALID_URL' && (error.rawPacket?.[error.bytesParsed ?? 0] ?? 0) > 0x7f
  );
}

const STATUS_OF: Readonly<Record<string, number>> = {
  HPE_HEADER_OVERFLOW: 431,
  HPE_CHUNK_EXTENSIONS_OVERFLOW: 413,
  ERR_HTTP_REQUEST_TIMEOUT: 408,
};

/** Also closes the connection, because it is unclear where the next request begins. */
function refuse(response: ServerResponse, status: number, reason: string): void {
  if (response.headersSent) return void response.destroy();
  const body = explain(status, reason);
  response.shouldKeepAlive = false;
  response.writeHead(status, { ...TEXT, 'Content-Length': Buffer.byteLength(body) }).end(body);
}

/** Does the same where Node provides no response object. */
function closeWith(socket: Duplex, status: number, reason: string): void {
  if (!socket.writable) return;
  const body = explain(status, reason);
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    `Content-Type: ${TEXT['Content-Type']}`,
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Connection: close',
  ];
  socket.end(`${head.join('\r\n')}\r\n\r\n${body}`);
  // If the rest of the request met a closed socket, the client would lose the response.
  socket.resume();
  setTimeout(() => socket.destroy(), httpLimits.goodbyeMs).unref();
}

const TEXT = { 'Content-Type': 'text/plain; charset=utf-8' } as const;

function explain(status: number, reason: string): string {
  return `${status} ${STATUS_CODES[status]}: ${reason}\n`;
}
