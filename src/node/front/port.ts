import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TlsOptions } from 'node:tls';
import { grpcProxyLimits } from '../../config/bridge.ts';

/** The start of every HTTP/2 connection. No HTTP/1 method has the same first three bytes. */
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n');
const DISTINCT_BYTES = 3;

/** In order of preference, as in etcd: a gRPC client may offer both. */
const PROTOCOLS = ['h2', 'http/1.1'];

export interface PortMuxOptions {
  readonly host: string;
  readonly port: number;
  /** Null for unencrypted connections. */
  readonly tls: TlsOptions | null;
  /** Take over a connection with all bytes that the client has sent. */
  http2(socket: Socket): void;
  http1(socket: Socket): void;
}

/** Serves gRPC and HTTP on one port, as etcd does: the first bytes of a connection decide. */
export class PortMux {
  readonly #options: PortMuxOptions;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  constructor(options: PortMuxOptions) {
    this.#options = options;
    const accept = (socket: Socket): void => this.#accept(socket);
    const { tls } = options;
    this.#server =
      tls === null
        ? createServer({ noDelay: true, allowHalfOpen: true }, accept)
        : createTlsServer({ ...tls, ALPNProtocols: PROTOCOLS }, accept);
  }

  /** @throws Error if the port is not available */
  listen(): Promise<void> {
    const { host, port } = this.#options;
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen({ host, port }, () => {
        this.#server.off('error', reject);
        resolve();
      });
    });
  }

  get connectionCount(): number {
    return this.#sockets.size;
  }

  /** Accepts no more connections. */
  stopListening(): void {
    this.#server.close();
  }

  /** Also closes the existing connections. */
  close(): void {
    this.stopListening();
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
    const ignore = (): void => undefined;
    socket.on('error', ignore);
    socket.setTimeout(grpcProxyLimits.firstBytesMs, () => socket.destroy());
    let head: Buffer = Buffer.alloc(0);
    const detect = (): void => {
      const bytes: Buffer | null = socket.read();
      if (bytes === null) return;
      // Returning bytes to the socket makes it readable again at once, so they are returned only
      // when there are enough of them to decide.
      head = Buffer.concat([head, bytes]);
      const isPreface = PREFACE.subarray(0, head.length).equals(head.subarray(0, PREFACE.length));
      if (isPreface && head.length < DISTINCT_BYTES) return;
      socket.off('readable', detect);
      socket.unshift(head);
      socket.setTimeout(0);
      socket.removeAllListeners('timeout');
      // HTTP/2 has no half-open connections: when the client ends its side, the connection ends.
      socket.allowHalfOpen = !isPreface;
      if (isPreface) this.#options.http2(socket);
      else this.#options.http1(socket);
    };
    socket.on('readable', detect);
  }
}
