import { type ClientHttp2Stream, connect, constants, type IncomingHttpHeaders } from 'node:http2';
import { Code } from '../../client/index.ts';
import { dialer } from '../../node/front/endpoints.ts';
import type { TlsContext } from '../../node/tls/tls_context.ts';

const PREFIX_BYTES = 5;
/** Far above any response to `doctor`, so that another protocol's bytes are not awaited. */
const MESSAGE_BYTES_MAX = 1 << 20;

/** How a call has ended. Only `status` is an answer in gRPC. */
export type Ending =
  /** The message is as it was sent, with its escapes. */
  | { readonly kind: 'status'; readonly code: number; readonly message: string }
  /** A response of HTTP that is none of gRPC. */
  | { readonly kind: 'http'; readonly status: number; readonly type: string }
  /** The connection or the stream has broken; gRPC's libraries report that with this code. */
  | { readonly kind: 'cut'; readonly code: number; readonly reason: string };

/**
 * A call of native gRPC on a connection of its own. Unlike a library, it tells apart the ways in
 * which a call can fail, and repeats nothing.
 */
export class GrpcCall implements Disposable {
  readonly #stream: ClientHttp2Stream;
  readonly #messages: Uint8Array[] = [];
  #held: Buffer = Buffer.alloc(0);
  #ending: Ending | null = null;
  #wake = (): void => undefined;
  readonly #disconnect: () => void;

  /** @param url with the method as its path */
  constructor(url: URL, metadata: Readonly<Record<string, string>>, tls: TlsContext | null) {
    const socket = dialer(tls)(url, { ALPNProtocols: ['h2'] });
    const session = connect(url.origin, { createConnection: () => socket });
    this.#disconnect = () => {
      session.destroy();
      socket.destroy();
    };
    const cut = (code: number, reason: string) => this.#end({ kind: 'cut', code, reason });
    session.on('error', (error: Error) => cut(Code.unavailable, reasonOf(error)));
    const stream = session.request({
      ':method': 'POST',
      ':path': url.pathname,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...metadata,
    });
    this.#stream = stream;
    stream.on('response', (headers) => {
      const [status = 0, type = ''] = [headers[':status'], headers['content-type']];
      if (status === 200 && /^application\/grpc($|[+;])/.test(type)) this.#readStatus(headers);
      else this.#end({ kind: 'http', status, type });
    });
    stream.on('data', (chunk: Buffer) => this.#read(chunk));
    // Node emits the trailers before the messages that it still holds.
    stream.on('trailers', (trailers) => stream.on('end', () => this.#readStatus(trailers)));
    stream.on('error', () => undefined);
    stream.on('close', () =>
      // An error of the connection says more, and follows.
      setImmediate(() => {
        if (session.destroyed || socket.destroyed)
          cut(Code.unavailable, 'the connection has closed');
        else if (stream.rstCode === constants.NGHTTP2_CANCEL) cut(Code.canceled, 'a cancel');
        else
          cut(Code.internal, stream.rstCode ? 'a reset of the stream' : 'an end without a status');
      }),
    );
    // Without this, a stream whose request is still open would not close.
    stream.on('end', () => setImmediate(() => stream.close()));
  }

  send(message: Uint8Array): this {
    const prefix = Buffer.alloc(PREFIX_BYTES);
    prefix.writeUInt32BE(message.length, 1);
    if (this.#stream.writable) this.#stream.write(Buffer.concat([prefix, message]));
    return this;
  }

  /** No more requests follow. */
  finish(): this {
    this.#stream.end();
    return this;
  }

  /** The next response, or else the end. Only the latest caller gets it. */
  async next(): Promise<Uint8Array | Ending> {
    for (;;) {
      const next = this.#messages.shift() ?? this.#ending;
      if (next !== null) return next;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /** Cancels the call as a library does, which keeps its connection. */
  cancel(): void {
    this.#stream.close(constants.NGHTTP2_CANCEL);
  }

  [Symbol.dispose](): void {
    this.#disconnect();
  }

  #read(chunk: Buffer): void {
    if (this.#ending !== null) return;
    this.#held = Buffer.concat([this.#held, chunk]);
    while (this.#held.length >= PREFIX_BYTES) {
      const length = this.#held.readUInt32BE(1);
      if (this.#held[0] !== 0 || length > MESSAGE_BYTES_MAX) {
        return this.#end({
          kind: 'cut',
          code: Code.internal,
          reason: 'a frame that is no message',
        });
      }
      if (this.#held.length < PREFIX_BYTES + length) break;
      this.#messages.push(this.#held.subarray(PREFIX_BYTES, PREFIX_BYTES + length));
      this.#held = this.#held.subarray(PREFIX_BYTES + length);
    }
    this.#wake();
  }

  #readStatus({ 'grpc-status': code, 'grpc-message': message = '' }: IncomingHttpHeaders): void {
    if (code !== undefined)
      this.#end({ kind: 'status', code: Number(code), message: `${message}` });
  }

  #end(ending: Ending): void {
    this.#ending ??= ending;
    this.#wake();
  }
}

/** A host with several addresses has an error for each. */
function reasonOf(error: Error): string {
  return (error instanceof AggregateError ? (error.errors[0] ?? error) : error).message;
}
