import type { CallContext } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { type Method, methodOf } from '../../../shared/api/methods.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { textOf } from '../../../shared/lib/bytes.ts';
import type { Dispatcher } from '../rpc/dispatch.ts';
import type { ServerStream } from './server_stream.ts';
import type { SessionRegistry } from './session_registry.ts';
import type { StreamRegistry } from './stream_registry.ts';
import { CloseCode, WebSocketSink } from './websocket_sink.ts';

/** The services of a running member that its clients' sockets use. */
export interface SocketService {
  readonly streams: StreamRegistry;
  readonly sessions: SessionRegistry;
  readonly dispatcher: Dispatcher;
  nowMs(): number;
}

/** What the member saves with a socket, for the instance that runs after a hibernation. */
export interface Attachment {
  readonly path: string;
  readonly context: CallContext;
  /**
   * `fresh`: the client has sent no request. `open`: the stream has changed since it was last
   * saved, or it cannot be saved. `saved`: another instance can continue the stream from `session`.
   */
  readonly phase: 'fresh' | 'open' | 'saved';
  readonly session: unknown;
}

/** A client's WebSocket, either for one method or for a session. */
export interface SocketClient {
  readonly socket: WebSocket;
  /** The complete state, for an instance that starts after a hibernation. */
  attachment(): Attachment;
  /** The state without a session, while operations that cannot be resumed may be in flight. */
  provisional(): Attachment;
  /** The member has started. @param attached the saved state of a socket that existed before */
  start(service: SocketService, attached: Attachment | null): void;
  /** Called only after `start`. */
  receive(data: string | ArrayBuffer): void;
  /** The member stops. The client may connect to another one. */
  stop(): void;
  /** The client or its connection has closed. */
  closed(): void;
}

/**
 * A client's WebSocket for one method. A message holds one or more complete requests. After the
 * response of a unary method the member closes the socket.
 */
export class ClientSocket implements SocketClient {
  readonly socket: WebSocket;
  readonly #path: string;
  readonly #context: CallContext;
  readonly #changed: () => void;
  #phase: 'fresh' | 'open' = 'fresh';
  #stream: ServerStream | null = null;
  readonly #hungUp = new AbortController();
  #sink: WebSocketSink | null = null;
  #service: SocketService | null = null;

  /** @param changed called when the result of {@link attachment} has changed */
  constructor(socket: WebSocket, path: string, context: CallContext, changed: () => void) {
    this.socket = socket;
    this.#path = path;
    this.#context = context;
    this.#changed = changed;
  }

  attachment(): Attachment {
    const session = this.#phase === 'fresh' ? null : (this.#stream?.save() ?? null);
    const phase = this.#phase === 'open' && session !== null ? 'saved' : this.#phase;
    return { path: this.#path, context: this.#context, phase, session };
  }

  provisional(): Attachment {
    return { path: this.#path, context: this.#context, phase: this.#phase, session: null };
  }

  /** Begins the method, or continues it from the saved state. */
  start(service: SocketService, attached: Attachment | null): void {
    this.#service = service;
    const sink = new WebSocketSink(this.socket, () => service.nowMs(), service.streams.schedule);
    this.#sink = sink;
    const method = methodOf(this.#path);
    if (method === undefined) return sink.answer('Not Found');
    if (attached?.phase === 'saved') {
      this.#phase = 'open';
      const { session } = attached;
      this.#stream = service.streams.resume(method, this.#context, sink, session, this.#changed);
    } else if (attached?.phase === 'open') {
      return sink.end(EtcdError.of('stopped'));
    } else if (method.kind === 'bidi_streaming') {
      this.#open(method);
    }
  }

  receive(data: string | ArrayBuffer): void {
    const text = typeof data === 'string' ? data : textOf(new Uint8Array(data));
    const method = methodOf(this.#path);
    if (method === undefined) return;
    if (method.kind === 'bidi_streaming') return this.#stream?.receive(text);
    // Other methods take a single request; later ones are ignored.
    if (this.#phase === 'open') return;
    if (method.kind === 'unary') return this.#call(text);
    this.#open(method);
    this.#stream?.receive(text);
    this.#stream?.halfClosed();
  }

  stop(): void {
    const { serviceRestart } = CloseCode;
    if (this.#sink === null) this.socket.close(serviceRestart, 'etcdserver: server stopped');
    else if (this.#stream === null) this.#sink.end(EtcdError.of('stopped'));
    this.closed();
  }

  closed(): void {
    this.#stream?.gone();
    this.#hungUp.abort();
  }

  #open(method: Method): void {
    if (this.#service === null || this.#sink === null) return;
    this.#phase = 'open';
    this.#stream = this.#service.streams.open(method, this.#context, this.#sink, this.#changed);
    this.#changed();
  }

  #call(text: string): void {
    const service = this.#service;
    const sink = this.#sink;
    if (service === null || sink === null) return;
    this.#phase = 'open';
    this.#changed();
    inBackground(
      service.dispatcher
        .call(this.#path, text, this.#context, this.#hungUp.signal)
        .then(({ body }) => sink.answer(body)),
    );
  }
}
