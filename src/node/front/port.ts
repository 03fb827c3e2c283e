import { once } from 'node:events';
import { type AddressInfo, createServer, type ListenOptions, type Server } from 'node:net';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { httpLimits } from '../../shared/config/http.ts';
import { messageOf, StartError } from '../common/start_error.ts';
import type { TlsContext } from '../tls/tls_context.ts';
import { credentials } from './connection.ts';

/** The start of every HTTP/2 connection. No HTTP/1 method has the same first three bytes. */
const PREFACE = Buffer.from('PRI');

/** Serves one protocol of a port. */
export interface Adapter {
  /** Takes over a connection, from which it can still read everything that the client has sent. */
  take(socket: Duplex): void;
  /** Completes the pending calls, and asks the clients to go elsewhere. */
  drain?(): Promise<unknown>;
  close?(): void;
}

/**
 * Serves HTTP/1 with its WebSockets, and HTTP/2, on one port, as etcd does: the first bytes of a
 * connection decide. Every port of `start`, `member`, `proxy`, `grpc-proxy` and `console` is one of
 * these. Three paths lead on to a member, and endpoints.ts opens the connections for all of them:
 *
 * - session_pool.ts carries gRPC, and common HTTP calls (fast_http.ts), because the runtime's HTTP
 *   and the hop into the object are most of the cost of a get;
 * - forwarder.ts carries all other HTTP, and WebSockets: Node cannot hand a connection to workerd;
 * - splice.ts carries the bytes of peers and scrapers behind TLS, which only workerd parses.
 */
export class Port {
  readonly #http1: Adapter;
  readonly #http2: Adapter | null;
  readonly #connectionsMax: number;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Duplex>();

  constructor(http1: Adapter, http2: Adapter | null = null, connectionsMax = Infinity) {
    this.#http1 = http1;
    this.#http2 = http2;
    this.#connectionsMax = connectionsMax;
  }

  get connectionCount(): number {
    return this.#sockets.size;
  }

  /**
   * Accepts connections at one more address.
   * @param credentialOf the credential for the user that a client's certificate names
   * @returns the number of the port @throws StartError if the address is not available
   */
  async listen(
    address: ListenOptions,
    tls: TlsContext | null = null,
    credentialOf?: (user: string) => string | null,
  ): Promise<number> {
    const options = {
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: httpLimits.keepAliveMs,
    };
    // In order of preference, as in etcd: a gRPC client may offer both.
    const ALPNProtocols = this.#http2 === null ? ['http/1.1'] : ['h2', 'http/1.1'];
    const server =
      tls === null
        ? createServer({ ...options, allowHalfOpen: true }, (socket) => this.accept(socket))
        : tls.createServer({ ...options, ALPNProtocols }, (socket, user) =>
            this.accept(socket, user === null ? null : credentialOf?.(user)),
          );
    this.#servers.push(server);
    await once(server.listen(address), 'listening').catch((error: unknown) => {
      throw new StartError(`cannot listen: ${messageOf(error)}`);
    });
    return (server.address() as AddressInfo).port;
  }

  /**
   * @param tls for the addresses of https URLs
   * @throws StartError if an address is not available, after it has closed the port
   */
  async listenAtAll(
    addresses: readonly (ListenOptions & { readonly isTls?: boolean })[],
    tls: TlsContext | null = null,
  ): Promise<this> {
    try {
      for (const address of addresses) await this.listen(address, address.isTls ? tls : null);
      return this;
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Serves a connection of any kind. @param credential see {@link credentials} */
  accept(socket: Duplex, credential: string | null = null): void {
    if (this.#sockets.size >= this.#connectionsMax) return void socket.destroy();
    this.#sockets.add(socket);
    credentials.set(socket, credential);
    const silence = setTimeout(() => socket.destroy(), httpLimits.firstBytesMs);
    const detect = (): void => {
      // All bytes go back in one piece. Node's parser reads past a stream that still holds some.
      const start: Buffer | null = socket.read(Math.max(socket.readableLength, PREFACE.length));
      if (start === null) return;
      if (start.length < PREFACE.length) return void socket.destroy();
      clearTimeout(silence);
      socket.off('readable', detect).unshift(start);
      const http2 = start.subarray(0, PREFACE.length).equals(PREFACE) ? this.#http2 : null;
      // HTTP/2 has no half-open connections: when the client ends its side, the connection ends.
      socket.allowHalfOpen = http2 === null;
      (http2 ?? this.#http1).take(socket);
    };
    socket.on('readable', detect).on('error', () => undefined);
    // A probe may connect and leave without a byte.
    socket.once('end', () => socket.readableDidRead || socket.destroy());
    socket.on('close', () => {
      clearTimeout(silence);
      this.#sockets.delete(socket);
    });
  }

  /** Accepts no more connections, and gives the pending calls a bounded time. */
  async drain(timeoutMs: number): Promise<void> {
    for (const server of this.#servers.splice(0)) server.close();
    const drained = Promise.all([this.#http1.drain?.(), this.#http2?.drain?.()]);
    await Promise.race([drained, sleep(timeoutMs, undefined, { ref: false })]);
  }

  /** Frees the addresses at once, and closes all connections. */
  close(): void {
    for (const server of this.#servers.splice(0)) server.close();
    for (const socket of this.#sockets) socket.destroy();
    this.#http1.close?.();
    this.#http2?.close?.();
  }
}
