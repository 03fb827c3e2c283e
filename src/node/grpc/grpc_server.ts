import type { Duplex } from 'node:stream';
import { Code, EtcdError } from '../../shared/api/errors/error.ts';
import { messageOf } from '../../shared/lib/error.ts';
import { credentials } from '../front/connection.ts';
import type { Adapter } from '../front/port.ts';
import { relayToHttp1 } from './http1_relay.ts';
import { encodeHeaders, type Headers } from './http2/hpack.ts';
import { Http2Connection } from './http2/http2_connection.ts';
import type { ServerStream } from './http2/http2_stream.ts';
import { ServerCall, type Service } from './server_call.ts';

/** A gRPC server on connections that its owner accepts. Services get messages as raw bytes. */
export class GrpcServer implements Adapter {
  readonly #services = new Map<string, Service>();
  readonly #connections = new Map<Duplex, Http2Connection>();
  readonly #pages: (socket: Duplex) => Adapter | null;

  /** @param pages serves other requests as HTTP/1; null rejects them, as etcd without TLS does */
  constructor(pages: (socket: Duplex) => Adapter | null = () => null) {
    this.#pages = pages;
  }

  /** @param path for example `/etcdserverpb.KV/Range` */
  register(path: string, service: Service): void {
    this.#services.set(path, service);
  }

  take(socket: Duplex): void {
    const connection = new Http2Connection(socket, (stream, headers) =>
      this.#accept(socket, stream, headers),
    );
    this.#connections.set(socket, connection);
    socket.on('close', () => this.#connections.delete(socket));
  }

  /**
   * Lets pending calls complete, and ends streams with an error that makes their clients switch to
   * another endpoint. Resolves when all clients have disconnected, also by a reset.
   */
  drain(): Promise<unknown> {
    const closed = [...this.#connections].map(([socket, connection]) => {
      connection.drain();
      return new Promise((resolve) => socket.once('close', resolve));
    });
    return Promise.all(closed);
  }

  #accept(socket: Duplex, stream: ServerStream, headers: Headers) {
    if (headers.get('content-type')?.startsWith('application/grpc') !== true) {
      const pages = this.#pages(socket);
      if (pages !== null) return relayToHttp1(socket, stream, headers, pages);
      stream.out.end(NOT_GRPC);
      return NO_RECEIVER;
    }
    const path = headers.get(':path') ?? '';
    const service = this.#services.get(path);
    try {
      const call = new ServerCall(stream, headers, credentials.get(socket));
      if (service !== undefined) call.serve(service);
      else call.end(new EtcdError(Code.unimplemented, `unknown method ${path}`));
      return call;
    } catch (error) {
      const call = new ServerCall(stream, new Map());
      const isKnown = error instanceof EtcdError;
      call.end(isKnown ? error : new EtcdError(Code.internal, messageOf(error)));
      return call;
    }
  }
}

const NOT_GRPC = encodeHeaders([[':status', '415']]);
const NO_RECEIVER = { data: () => undefined, closed: () => undefined, stopping: () => undefined };
