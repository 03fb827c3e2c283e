import type { Socket } from 'node:net';
import { ConsoleFiles } from '../console/console_files.ts';
import { HttpRelay } from './http_relay.ts';
import { RequestFollower } from './http_request.ts';
import { TcpProxy } from './splice.ts';
import { normalizeHead, readHead } from './whole_head.ts';

/**
 * Connections whose requests the member handles itself. The bytes pass unchanged while the requests
 * are plain, which costs least. From the first other request on, a relay parses them.
 */
export class Passthrough {
  readonly #tcpProxy: TcpProxy;
  readonly #relay: HttpRelay;

  constructor(host: string, port: number, console = new ConsoleFiles()) {
    this.#tcpProxy = new TcpProxy(host, port);
    this.#relay = new HttpRelay(host, port, console, (socket, first) =>
      this.#tcpProxy.splice(socket, first),
    );
  }

  /** @param first the bytes that the client has already sent, or null */
  take(socket: Socket, first: Buffer | null, hasEnded: boolean): void {
    const requests = new RequestFollower();
    this.#tcpProxy.splice(socket, first, hasEnded, {
      pass: (bytes) => requests.plainBytes(bytes),
      stopped: (client, rest) => readHead(client, rest, (head) => this.#read(client, head)),
    });
  }

  close(): void {
    this.#relay.close();
  }

  /** A request may turn out to be plain when its head is complete and in the usual form. */
  #read(client: Socket, bytes: Buffer): void {
    const usual = normalizeHead(bytes);
    if (new RequestFollower().plainBytes(usual) > 0) this.take(client, usual, false);
    else this.#relay.take(client, usual);
  }
}
