import type {
  DescMessage,
  DescMethod,
  Message,
  MessageInitShape,
  MessageShape,
} from '@bufbuild/protobuf';
import { create } from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import type { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { Provenance } from '../../../shared/api/freshness.ts';

type Serve = (request: never, context: CallContext, signal?: AbortSignal) => Promise<Message>;

/** A unary method and the function that serves it. */
export interface Route {
  readonly method: DescMethod;
  readonly serve: Serve;
  /** The same without a promise, see {@link frequent}. @throws EtcdError instead of `fail` */
  readonly start?: (request: never, call: Call) => void;
}

/** A call of a frequent method, which ends it with one of the three functions. None throws. */
export interface Call<Response extends Message = Message> {
  readonly context: CallContext;
  /** The request in protobuf, if the client sent it so. */
  readonly encoded: Uint8Array | undefined;
  /** A read with a freshness sets it whenever it reads the state. */
  provenance?: Provenance | undefined;
  respond(response: Response): void;
  /** Responds with a read of the state, which is repeated later if its result finds no room. */
  read(read: () => Response | Promise<Response>): void;
  /** @param isApplied this attempt was applied, so the idempotency record knows no better */
  fail(error: unknown, isApplied?: boolean): void;
}

/**
 * The responses of a stream. The service does not depend on the transport: a chunked HTTP response,
 * a WebSocket or server-sent events.
 */
export interface ResponseSink<O extends DescMessage = DescMessage> {
  /** Sends the next frame. Must not follow `end`. Frames to a disconnected client are dropped. */
  send(message: MessageShape<O>): void;
  /**
   * Ends the stream, with or without an error. Before the first frame, the error determines the
   * HTTP status.
   */
  end(error?: EtcdError): void;
  /** Bytes that the client has not received yet. */
  readonly bufferedBytes: number;
  /**
   * Calls back once when few bytes are buffered, never synchronously, so that a service can wait
   * for a slow reader. A stream that has ended does not call back.
   */
  drained(callback: () => void): void;
  /** Whether all streams together buffer too much. If so, it calls back when they have room. */
  isCrowded?(callback: () => void): boolean;
  /**
   * Reports that the result of the session's `save` has changed without a frame or request. Cheap.
   */
  changed(): void;
}

/** The service's side of an open stream. The calls are in order and never overlap. */
export interface StreamSession<I extends DescMessage = DescMessage> {
  /** Handles the next request. @throws EtcdError to end the stream with this error */
  receive(request: MessageShape<I>): void;
  /**
   * The client will send no more requests. The service decides when to call `end`: a watch
   * continues, a keepalive ends after its last response.
   */
  halfClosed(): void;
  /**
   * Releases the resources of the stream after the client, the service or a stopping member has
   * ended it. Called once, as the last call.
   * @param code with which the stream has ended
   */
  closed(code?: Code): void;
  /**
   * Returns the state that a new instance of the member needs to resume this stream, so that an
   * idle WebSocket outlives the instance: plain JSON of a few KB, with bigints as text. Null if the
   * state cannot be saved at the moment. Called some time after a change. A session without this
   * method ends with its instance.
   */
  save?(): unknown;
}

/** A streaming method and the functions that open and resume its sessions. */
export interface StreamRoute<I extends DescMessage = never, O extends DescMessage = never> {
  readonly method: DescMethod;
  /** @throws EtcdError to reject the stream */
  readonly open: (sink: ResponseSink<O>, context: CallContext) => StreamSession<I>;
  /**
   * Resumes a stream from saved state. Neither `open` nor `receive` is repeated.
   * @throws EtcdError to end the stream with this error
   */
  readonly resume?: (
    saved: unknown,
    sink: ResponseSink<O>,
    context: CallContext,
  ) => StreamSession<I>;
}

/** Creates the route of a streaming method, with the types of its messages. */
export function stream<I extends DescMessage, O extends DescMessage>(
  method: DescMethod & { readonly input: I; readonly output: O },
  open: StreamRoute<I, O>['open'],
  resume?: StreamRoute<I, O>['resume'],
): StreamRoute {
  return { method, open, resume } as unknown as StreamRoute;
}

/**
 * Creates the route of a unary method, with the types of its messages. The signal of a method that
 * waits (`waits` in api/methods.ts) fires when the client has disconnected: the function then
 * undoes its changes and throws "context canceled".
 */
export function unary<I extends DescMessage, O extends DescMessage>(
  method: DescMethod & { readonly input: I; readonly output: O },
  serve: (
    request: MessageShape<I>,
    context: CallContext,
    signal?: AbortSignal,
  ) => Promise<MessageInitShape<O>>,
): Route {
  return { method, serve: async (...call) => create<O>(method.output, await serve(...call)) };
}

/** Creates the route of a unary method that is too frequent for a promise in each call. */
export function frequent<I extends DescMessage, O extends DescMessage>(
  method: DescMethod & { readonly input: I; readonly output: O },
  start: (request: MessageShape<I>, call: Call<MessageShape<O>>) => void,
): Route {
  const serve: Serve = (request, context) =>
    new Promise((respond, fail) => {
      const read = (state: () => Message | Promise<Message>) => respond((async () => state())());
      start(request, { context, encoded: undefined, respond, read, fail });
    });
  return { method, serve, start };
}
