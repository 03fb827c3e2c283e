import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { FRONT_HEADER } from '../../shared/api/member_port.ts';
import { ConsoleFiles } from '../console/console_files.ts';
import { isForConsole } from '../console/console_path.ts';
import { closeSoon, reset } from './connection.ts';
import type { FixedEndpoints } from './endpoints.ts';
import { type FastPath, serveBySession } from './fast_http.ts';
import { forward } from './forwarder.ts';
import type { Route } from './http_attempt.ts';
import { bodyOf, callOf } from './http_call.ts';
import { HttpServer } from './http_server.ts';
import { awaitsEvents } from './lasting_calls.ts';
import type { Adapter } from './port.ts';

/**
 * HTTP/1 at the client port of a member. The most common calls go over sessions, the console comes
 * from its files, and all other requests are forwarded to the member.
 */
export class MemberHttp implements Adapter {
  readonly #server: HttpServer;
  readonly #route: Route;
  readonly #fast: FastPath | null;
  readonly #console = new ConsoleFiles();

  /** @param fast null if the gateway must see every request */
  constructor(endpoints: FixedEndpoints, fast: FastPath | null) {
    this.#route = { endpoints, keepsHost: true };
    this.#fast = fast;
    // A client may end its side and still wait for the response.
    this.#server = new HttpServer((request, response) => this.#serve(request, response), {
      isHalfOpen: true,
      // As in etcd, an idle connection stays. The probes of TCP find a client that has disappeared.
      keepAliveTimeout: 0,
    });
  }

  take(socket: Duplex): void {
    this.#server.take(socket);
  }

  close(): void {
    this.#server.close();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { socket, method = '', url = '', headers, httpVersion } = request;
    // The response has the member's headers, and none that Node would add.
    response.sendDate = false;
    if (httpVersion === '1.1' && response.shouldKeepAlive) response.removeHeader('Connection');
    if (isForConsole(method, url, headers.accept)) return this.#console.serve(request, response);
    const fast = this.#fast;
    const call = fast && callOf(request, fast.isLoopback);
    const body = call && (await bodyOf(request, call.bodyBytes));
    if (fast && call && body && (await serveBySession(call, body, response, fast.pool))) return;
    if (awaitsEvents(request)) endWithClient(request, response);
    // Without the member, the client sees a reset, as if no process listened on the port.
    if (!(await forward(request, response, this.#route, body)).isAnswered) reset(socket);
  }
}

/**
 * Takes a client that ends its side for one that has left, as etcd does: only a write could tell
 * them apart. The forwarder then resets the member's connection, so the member needs no probes.
 */
function endWithClient({ socket, rawHeaders }: IncomingMessage, response: ServerResponse): void {
  rawHeaders.push(FRONT_HEADER, '1');
  const close = (): void => closeSoon(socket);
  if (socket.readableEnded) return close();
  socket.once('end', close);
  response.once('close', () => socket.off('end', close));
}
