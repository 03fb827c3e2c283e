import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { httpLimits } from '../../shared/config/http.ts';
import { ConsoleFiles } from '../console/console_files.ts';
import { isForConsole } from '../console/console_path.ts';
import { credentials, reset } from './connection.ts';
import type { FixedEndpoints } from './endpoints.ts';
import { FastConnection, type FastPath } from './fast_http.ts';
import { forward } from './forwarder.ts';
import { RequestFollower } from './http_request.ts';
import { HttpServer } from './http_server.ts';
import type { Adapter } from './port.ts';
import { splice } from './splice.ts';
import { normalizeHead, readHead } from './whole_head.ts';

/**
 * HTTP/1 at the client port of a member. A connection takes the cheapest way that serves its
 * requests:
 * 1. The most common calls go over sessions ({@link FastConnection}).
 * 2. Other plain requests pass to the member unchanged ({@link splice}). If only calls follow, the
 *    connection returns to the sessions.
 * 3. Node parses and forwards what the member's runtime does not support: HTTP/1.0, absolute URLs,
 *    `Connection: close` and other forms that RFC 9112 allows. It also serves the console.
 */
export class MemberHttp implements Adapter {
  /** The third way, on which a connection stays. */
  readonly server: HttpServer;
  readonly #endpoints: FixedEndpoints;
  readonly #fast: FastPath | null;
  readonly #console = new ConsoleFiles();

  /** @param fast null if the gateway must see every request */
  constructor(endpoints: FixedEndpoints, fast: FastPath | null) {
    this.#endpoints = endpoints;
    this.#fast = fast;
    const serve = (request: IncomingMessage, response: ServerResponse) =>
      this.#serve(request, response);
    // A client may end its side and still wait for the response.
    this.server = new HttpServer(serve, { isHalfOpen: true });
  }

  /** @param patience how many calls in a row end the next splice */
  take(socket: Duplex, patience = 1): void {
    if (this.#fast === null) return this.#splice(socket, Infinity);
    new FastConnection(socket, this.#fast, (first) => this.#splice(socket, patience, first));
  }

  close(): void {
    this.server.close();
  }

  #splice(socket: Duplex, patience: number, first?: Buffer): void {
    const requests = new RequestFollower(
      socket.readableEnded ? Infinity : patience,
      credentials.get(socket),
    );
    const stopped = (rest: Buffer): void => {
      if (!requests.isAtCall)
        return readHead(socket, rest, (head) => this.#read(socket, head, patience));
      socket.unshift(rest);
      // Each return costs a connection to the member, so a client with mixed requests seldom does.
      this.take(socket, Math.min(4 * patience, httpLimits.patienceMax));
    };
    const gate = { pass: (bytes: Buffer) => requests.follow(bytes), stopped };
    splice(socket, this.#endpoints.first, gate, first);
  }

  /** A request may turn out to be plain when its head is complete and in the usual form. */
  #read(socket: Duplex, bytes: Buffer, patience: number): void {
    const usual = normalizeHead(bytes);
    if (new RequestFollower().follow(usual).passed.length > 0)
      return this.#splice(socket, patience, usual);
    socket.unshift(usual);
    this.server.take(socket);
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { socket, method = '', url = '', headers } = request;
    response.sendDate = false;
    if (isForConsole(method, url, headers.accept)) return this.#console.serve(request, response);
    const route = { endpoints: this.#endpoints, keepsHost: true };
    // Without the member, the client sees a reset, as if no process listened on the port.
    if (!(await forward(request, response, route)).isAnswered) reset(socket);
  }
}
