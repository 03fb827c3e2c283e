import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { encodeHeaders, type Headers } from '../../../src/node/grpc/http2/hpack.ts';
import { Http2Connection } from '../../../src/node/grpc/http2/http2_connection.ts';
import { Flag } from '../../../src/node/grpc/http2/http2_frame.ts';
import type { ServerStream, StreamReceiver } from '../../../src/node/grpc/http2/http2_stream.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { RawClient } from './raw_client.ts';

/** A request as the server has received it. */
export interface Taken {
  readonly stream: ServerStream;
  readonly headers: Headers;
  text: string;
  ended: boolean;
  closed: boolean;
}

export const HEAD = encodeHeaders([[':status', '200']]);
export const TRAILERS = encodeHeaders([['grpc-status', '0']]);
export const REQUEST = Buffer.concat([Buffer.of(0x83, 0x86), encodeHeaders([[':path', '/a']])]);
/** The flags of a request's headers: a body follows, or the request is complete. */
export const OPEN = Flag.endHeaders;
export const WHOLE = Flag.endHeaders | Flag.endStream;

/** A server that records its requests. The test sends the responses. */
export class RawServer {
  readonly taken: Taken[] = [];
  readonly listener: Server;
  #connection: Http2Connection | null = null;

  private constructor() {
    this.listener = createServer((socket) => {
      socket.pause();
      this.#connection = new Http2Connection(socket, (stream, headers) =>
        this.#take(stream, headers),
      );
    });
  }

  static async start(): Promise<RawServer> {
    const server = new RawServer();
    server.listener.listen(0, '127.0.0.1');
    await once(server.listener, 'listening');
    return server;
  }

  get port(): number {
    return (this.listener.address() as AddressInfo).port;
  }

  /** The connection of the last client. */
  get connection(): Http2Connection {
    return must(this.#connection, 'a client has connected');
  }

  get last(): Taken {
    return must(this.taken.at(-1), 'a request');
  }

  connect(): RawClient {
    return new RawClient(connect(this.port, '127.0.0.1'));
  }

  #take(stream: ServerStream, headers: Headers): StreamReceiver {
    const request: Taken = { stream, headers, text: '', ended: false, closed: false };
    this.taken.push(request);
    return {
      data: (bytes, isLast) => {
        request.text += bytes.toString();
        request.ended ||= isLast;
      },
      closed: () => {
        request.closed = true;
      },
      stopping: () => undefined,
    };
  }
}
