import {
  Agent,
  type ClientRequest,
  request as httpRequest,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { httpLimits } from '../../config/http.ts';
import type { ConsoleFiles } from '../console/console_files.ts';
import { isForConsole } from '../console/console_path.ts';
import { endToEndHeaders } from './http_headers.ts';
import { headOf, httpServer, takeConnection } from './http_server.ts';

/** Headers that the relay sets itself. */
const REPLACED: ReadonlySet<string> = new Set(['content-length', 'expect']);

/**
 * Relays requests that the member's runtime does not support in their original form: HTTP/1.0,
 * absolute URLs, `Connection: close` and others that RFC 9112 allows. Node parses them and writes
 * them in the one form that the runtime supports. Requests for the console never reach the member.
 */
export class HttpRelay {
  readonly #host: string;
  readonly #port: number;
  readonly #console: ConsoleFiles;
  readonly #server: Server;
  readonly #agent = new Agent({
    keepAlive: true,
    timeout: httpLimits.idleMemberMs,
    noDelay: true,
  });

  /** @param upgraded takes over a connection whose client requests a WebSocket */
  constructor(
    host: string,
    port: number,
    console: ConsoleFiles,
    upgraded: (socket: Socket, first: Buffer) => void,
  ) {
    this.#host = host;
    this.#port = port;
    this.#console = console;
    const options = { keepAliveTimeout: httpLimits.idleClientMs };
    this.#server = httpServer(options, {
      request: (request, response) => this.#serve(request, response),
      upgrade: (request, socket, head) => {
        upgraded(socket as Socket, Buffer.concat([headOf(request), head]));
      },
    });
    this.#server.timeout = httpLimits.headMs;
    // A client may end its side and still wait for the response. Node's types lack the option.
    Object.assign(this.#server, { httpAllowHalfOpen: true });
  }

  /** @param first the bytes that were read from the connection, which is paused */
  take(socket: Socket, first: Buffer): void {
    takeConnection(this.#server, socket, first);
  }

  close(): void {
    this.#agent.destroy();
  }

  #serve(request: IncomingMessage, response: ServerResponse): void {
    const { socket, method = '', url = '', headers } = request;
    // The timeout is for request heads: a response may take longer.
    socket.setTimeout(0);
    response.sendDate = false;
    if (isForConsole(method, url, headers.accept)) return this.#console.serve(request, response);
    const toMember = this.#send(request);
    response.once('close', () => {
      if (!response.writableFinished) reset(toMember);
    });
    // Without the member, the client sees a reset, as if no process listened on the port.
    toMember.on('error', () => {
      if (!response.writableFinished) socket.resetAndDestroy();
    });
    toMember.once('response', (answer) => {
      if (response.headersSent) return void answer.destroy();
      const { statusCode = 502, statusMessage = '', rawHeaders, headers } = answer;
      response.writeHead(statusCode, statusMessage, endToEndHeaders(rawHeaders));
      if (headers['content-length'] === undefined) response.flushHeaders();
      pipeline(answer, response, () => undefined);
    });
  }

  #send(request: IncomingMessage): ClientRequest {
    const { headers, rawHeaders, method, url } = request;
    const length = headers['content-length'];
    const isChunked = headers['transfer-encoding'] !== undefined;
    const framing = isChunked
      ? ['Transfer-Encoding', 'chunked']
      : ['Content-Length', length ?? '0'];
    const toMember = httpRequest({
      host: this.#host,
      port: this.#port,
      agent: this.#agent,
      method,
      path: url,
      headers: [...endToEndHeaders(rawHeaders, REPLACED), ...framing],
    });
    if (isChunked || length !== undefined) pipeline(request, toMember, () => undefined);
    else toMember.end();
    return toMember;
  }
}

/** Only a reset tells the member that the client has disconnected. */
function reset(request: ClientRequest): void {
  request.socket?.resetAndDestroy();
  request.destroy();
}
