import {
  createServer,
  type IncomingMessage,
  type Server,
  type ServerOptions,
  type ServerResponse,
  STATUS_CODES,
} from 'node:http';
import type { Duplex } from 'node:stream';
import { httpLimits } from '../../config/http.ts';
import { hostInUrl } from '../common/listen_url.ts';

const HOST = /^[\w.~:[\]%-]*$/;

/** Handles requests whose target is a path and that have exactly one Host. */
export interface HttpHandler {
  request(request: IncomingMessage, response: ServerResponse): void;
  /** The client requests a WebSocket. */
  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void;
}

/** Node's HTTP server. It responds to malformed requests and `OPTIONS *` itself. */
export function httpServer(options: ServerOptions, handler: HttpHandler): Server {
  const server = createServer({
    maxHeaderSize: httpLimits.headBytesMax,
    // normalize() checks for the header, which HTTP/1.0 does not require.
    requireHostHeader: false,
    ...options,
  });
  /** The response to the latest request of each connection. */
  const newest = new WeakMap<Duplex, ServerResponse>();
  server.on('request', (request, response) => {
    newest.set(request.socket, response);
    const fault = normalize(request);
    if (fault !== null) return refuse(response, 400, fault);
    if (request.url !== '*') return handler.request(request, response);
    if (request.method !== 'OPTIONS') return refuse(response, 400, 'malformed request target');
    response.writeHead(200, { 'Content-Length': '0' }).end();
  });
  server.on('upgrade', (request, socket, head) => {
    const fault = normalize(request);
    if (fault !== null) return closeWith(socket, 400, fault);
    if (/^websocket$/i.test(request.headers.upgrade ?? '')) {
      return handler.upgrade(request, socket, head);
    }
    // No other protocol is supported. Without these headers it is an ordinary request.
    const { rawHeaders } = request;
    request.rawHeaders = rawHeaders.filter((_, i) => {
      return !/^(upgrade|connection)$/i.test(rawHeaders[i - (i % 2)] ?? '');
    });
    takeConnection(server, socket, Buffer.concat([headOf(request), head]));
  });
  server.on('connect', (_request, socket) => closeWith(socket, 405, 'this is not a proxy'));
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    const status = STATUS_OF[error.code ?? ''] ?? (error.code?.startsWith('HPE_') ? 400 : null);
    if (status === null) return socket.destroy();
    const response = newest.get(socket);
    // The last response of the connection is already being sent.
    if (response?.headersSent === true && !response.shouldKeepAlive) return;
    // Earlier requests get their responses first, or the client would take the error for one.
    if (response === undefined || response.writableFinished)
      closeWith(socket, status, error.message);
    else if (!response.req.complete) refuse(response, status, error.message);
    else response.once('close', () => closeWith(socket, status, error.message));
  });
  return server;
}

/**
 * Converts a request to the form that the handlers expect: the target is a path (or `*`), and there
 * is exactly one Host. The host of an absolute URL takes precedence (RFC 9112, 3.2.2). If an
 * HTTP/1.0 client sends none, the host is the address to which it has connected.
 * @returns null, or why the request is invalid, with the message of Go's server if it has one
 */
function normalize(request: IncomingMessage): string | null {
  const { url = '', rawHeaders, headers, httpVersion } = request;
  const hosts = rawHeaders.filter((name, i) => i % 2 === 0 && name.toLowerCase() === 'host');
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
  request.rawHeaders = rawHeaders.filter((_, i) => {
    return rawHeaders[i - (i % 2)]?.toLowerCase() !== 'host';
  });
  request.rawHeaders.push('Host', headers.host);
  return null;
}

/** Hands the server a connection after some of its bytes have been read. */
export function takeConnection(server: Server, socket: Duplex, first: Buffer): void {
  socket.unshift(first);
  server.emit('connection', socket);
  socket.resume();
}

/** The head of a request as bytes. */
export function headOf({ method, url, rawHeaders }: IncomingMessage): Buffer {
  const lines = [`${method} ${url} HTTP/1.1`];
  for (let i = 0; i < rawHeaders.length; i += 2) lines.push(rawHeaders.slice(i, i + 2).join(': '));
  return Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1');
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
