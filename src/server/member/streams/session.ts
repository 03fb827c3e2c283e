import { isPassword } from '../../../shared/api/auth/password.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { type Provenance, STALENESS_MS_MAX } from '../../../shared/api/freshness.ts';
import { type Method, methodOf, waits } from '../../../shared/api/methods.ts';
import {
  methodPath,
  SESSION_FRAME_BYTES_MAX,
  SESSION_PATH,
  SESSION_RECEIVED_EVERY_BYTES,
  SESSION_VERSION,
} from '../../../shared/api/session/methods.ts';
import {
  Action,
  type ClientFrame,
  decodeClientFrame,
  type Hello,
  type Operation,
} from '../../../shared/api/session/request.ts';
import { ServerFrameWriter } from '../../../shared/api/session/response.ts';
import { MalformedFrame } from '../../../shared/api/session/wire.ts';
import { responseLimits } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { must } from '../../../shared/lib/assert.ts';
import { concatBytes, EMPTY_BYTES, ownBytes } from '../../../shared/lib/bytes.ts';
import { microtask } from '../../../shared/lib/microtask.ts';
import { hasLostPassword } from '../auth/receipts.ts';
import { type OnResponse, protobufCodec } from '../rpc/dispatch.ts';
import { Pieces } from '../rpc/pieces.ts';
import type { Attachment, SocketClient, SocketService } from './client_socket.ts';
import { reconnectDelayMs } from './reconnect.ts';
import type { ServerStream } from './server_stream.ts';
import type { Bufferer, SessionRegistry } from './session_registry.ts';
import { type SessionPort, SessionSink } from './session_sink.ts';
import { CloseCode, shortened } from './websocket_sink.ts';

/** An operation in flight. */
interface OpenOperation {
  /** For a method that waits: aborted when the client cancels or disconnects. */
  readonly hungUp: AbortController | null;
  stream: ServerStream | null;
  readonly path: string;
  /** Of a read whose response is ready. */
  provenance?: Provenance | undefined;
}

/** A stream that continues after a hibernation. */
interface SavedStream {
  readonly id: number;
  readonly path: string;
  /** Absent if it is that of the session: copies of the token would fill the attachment. */
  readonly context?: CallContext;
  readonly saved: unknown;
}

interface SavedSession {
  /** The identity of the last hello. Earlier releases did not save it. */
  readonly context?: CallContext;
  readonly takesPieces?: boolean;
  readonly sentBytes: number;
  readonly takenBytes: number;
  readonly streams: readonly SavedStream[];
}

/**
 * A client's WebSocket that carries any number of operations (docs/reference/protocols.md). All
 * operations of a frame begin in the same event, and so join one turn of the member. Responses that
 * become ready in one event leave together, in as few frames as their size allows.
 */
export class Session implements SocketClient, SessionPort, Bufferer {
  readonly socket: WebSocket;
  /** The identity of the request that opened the connection, for a hello without a token. */
  readonly #opener: CallContext;
  /** The identity of the last hello, which applies to all operations after it. */
  #context: CallContext;
  readonly #changed: () => void;
  #service: SocketService | null = null;
  #greeted = false;
  #takesPieces = false;
  #over = false;
  readonly #operations = new Map<number, OpenOperation>();
  /** The large responses that are being sent, oldest first. Their operations are still open. */
  readonly #unsent = new Map<number, Pieces>();
  readonly #writer = new ServerFrameWriter();
  #flushing = false;
  #sentBytes = 0;
  #takenBytes = 0;
  unreadSinceMs = 0;
  readonly #codec = protobufCodec({
    has: (bytes, canWait) => this.#sessions.hasRoom(this, bytes, canWait),
    reserve: (bytes, caller) => this.#sessions.reserve(this, bytes, caller),
  });
  /** Stream responses in flight, with the sinks that the client's acknowledgement concerns. */
  #underway: {
    readonly endBytes: number;
    readonly sink: SessionSink;
    readonly bytes: number;
  }[] = [];

  /** @param changed called when the result of {@link attachment} has changed */
  constructor(socket: WebSocket, context: CallContext, changed: () => void) {
    this.socket = socket;
    this.#opener = context;
    this.#context = context;
    this.#changed = changed;
  }

  get unreadBytes(): number {
    return this.#sentBytes - this.#takenBytes;
  }

  get #sessions(): SessionRegistry {
    return must(this.#service, 'the session has started').sessions;
  }

  attachment(): Attachment {
    const session = this.#greeted ? this.#save() : null;
    if (session === null) return this.provisional();
    return { path: SESSION_PATH, context: this.#opener, phase: 'saved', session };
  }

  provisional(): Attachment {
    const phase = this.#greeted ? 'open' : 'fresh';
    return { path: SESSION_PATH, context: this.#opener, phase, session: null };
  }

  start(service: SocketService, attached: Attachment | null): void {
    if (!service.sessions.add(this))
      return this.#close(CloseCode.tryAgainLater, 'too many sessions');
    this.#service = service;
    // Operations in flight may have taken effect, so the client must learn that their result is
    // lost.
    if (attached?.phase === 'open') return this.stop();
    if (attached?.phase === 'saved') this.#resume(service, attached.session as SavedSession);
  }

  receive(data: string | ArrayBuffer): void {
    if (this.#over || this.#service === null) return;
    if (typeof data === 'string') return this.#close(CloseCode.unsupported, 'frames are binary');
    if (data.byteLength > SESSION_FRAME_BYTES_MAX) {
      return this.#close(CloseCode.tooLarge, `a frame of ${data.byteLength} bytes is too large`);
    }
    let frame: ClientFrame;
    try {
      frame = decodeClientFrame(new Uint8Array(data));
    } catch (error) {
      if (!(error instanceof MalformedFrame)) throw error;
      return this.#close(CloseCode.protocolError, error.message);
    }
    this.#perform(frame, this.#service);
    if (this.#unsent.size > 0) this.#sendPieces();
    this.#changed();
  }

  /** The member stops. The client may connect to another one. */
  stop(): void {
    this.#close(CloseCode.serviceRestart, 'etcdserver: server stopped');
  }

  /** The client or its connection has closed. */
  closed(): void {
    if (this.#over) return;
    this.#over = true;
    this.#service?.sessions.delete(this);
    const operations = [...this.#operations.values()];
    this.#operations.clear();
    for (const id of this.#unsent.keys()) this.#dropPieces(id);
    for (const { stream, hungUp } of operations) {
      stream?.gone();
      hungUp?.abort();
    }
  }

  answer(sink: SessionSink, response: Uint8Array): void {
    if (this.#over) return;
    this.#write(sink.id, response, 'response');
    const endBytes = this.#sentBytes + this.#writer.length;
    this.#underway.push({ endBytes, sink, bytes: response.length });
    this.#flushSoon();
  }

  finish(sink: SessionSink, error: EtcdError | null): void {
    if (this.#over || !this.#operations.delete(sink.id)) return;
    if (error === null) this.#writer.end(sink.id);
    else this.#writer.fail(sink.id, error);
    this.#flushSoon();
    if (error !== null) this.#closeWithoutPassword(error);
  }

  cutOff(): void {
    this.#close(CloseCode.tryAgainLater, 'the client does not read');
  }

  #perform({ sections, receivedBytes }: ClientFrame, service: SocketService): void {
    if (receivedBytes !== null && !this.#took(receivedBytes, service)) return;
    // A frame with an unsupported version has no effect besides closing the session.
    const unspoken = sections.find(({ hello }) => hello !== null && !isSpoken(hello))?.hello;
    if (unspoken) {
      const reason = `version ${unspoken.version} is not spoken here: ${SESSION_VERSION} is`;
      return this.#close(CloseCode.unknownVersion, reason);
    }
    if (!this.#greeted && !sections[0]?.hello) {
      return this.#close(CloseCode.noHello, 'a session begins with a hello');
    }
    for (const { hello, operations } of sections) {
      if (hello !== null) this.#greet(hello, operations.length > 0, service);
      for (const operation of operations) {
        if (this.#over) return;
        if (operation.method === 0) this.#continue(operation);
        else this.#begin(operation, service);
      }
    }
  }

  #greet(hello: Hello, hasOperations: boolean, service: SocketService): void {
    const { version, token, requireLeader, takesPieces = false } = hello;
    const { member } = service.dispatcher;
    const { sessions } = service;
    // Clients repeat a password in each frame, which must cost no frame or check of its own.
    const isRepeated = this.#greeted && hasOperations && isPassword(token);
    const mayWait = isRepeated && this.#writer.length === 0;
    if (this.#greeted && this.#opener.mayMove && !isRepeated) member.quorumCheck?.checkAsleep();
    this.#greeted = true;
    this.#takesPieces = takesPieces;
    const opener = { ...this.#opener, requireLeader };
    if (token === null || token === opener.token) this.#context = opener;
    else if (!opener.laterTokens) this.#context = { ...opener, token };
    else this.#context = { ...opener, token, admission: undefined, isUnchecked: true };
    const replicaReconnectMs = reconnectDelayMs(member, sessions.count);
    const watchReconnectMs = sessions.nextReconnectMs();
    this.#writer.welcome({
      version,
      ...member.sessionIdentity,
      replicaReconnectMs,
      watchReconnectMs,
    });
    if (!mayWait) this.#flushSoon();
  }

  #begin(operation: Operation, service: SocketService): void {
    const { id, action } = operation;
    if (this.#operations.has(id)) {
      return this.#close(CloseCode.protocolError, `operation ${id} is open already`);
    }
    const method = methodOf(methodPath(operation.method) ?? '');
    if (method === undefined) return this.#refuse(id, EtcdError.of('unknownMethod'));
    const { timeoutMs, idempotency, freshness } = operation;
    if (freshness === null) return this.#refuse(id, EtcdError.of('invalidMinRevision'));
    if ((freshness?.maxStalenessMs ?? 0) > STALENESS_MS_MAX) {
      return this.#refuse(id, EtcdError.of('invalidMaxStaleness'));
    }
    if (action === Action.repeat) {
      if (!idempotency?.since) return this.#refuse(id, EtcdError.of('invalidIdempotencySince'));
    } else if (action !== Action.send && action !== Action.finish) {
      return this.#refuse(id, EtcdError.of('unknownAction'));
    }
    const isPlain = timeoutMs === 0 && idempotency === undefined && freshness === undefined;
    const context = isPlain
      ? this.#context
      : {
          ...this.#context,
          timeoutMs: timeoutMs || this.#context.timeoutMs,
          idempotency,
          freshness,
        };
    if (
      this.#operations.size >=
      limits.sessionOperationsMax + (method.urgent ? limits.urgentPlaces : 0)
    ) {
      this.#refuse(id, EtcdError.of('tooManyOperations'));
    } else if (method.kind === 'unary') {
      this.#call(method, operation, context, service);
    } else {
      this.#open(method, operation, context, service);
    }
  }

  #call(
    method: Method,
    operation: Operation,
    context: CallContext,
    { dispatcher }: SocketService,
  ): void {
    const { id } = operation;
    const hungUp = waits(method.path) ? new AbortController() : null;
    // A call that waits must not keep the complete frame in memory.
    const request = hungUp === null ? operation.request : ownBytes(operation.request);
    const open: OpenOperation = { hungUp, stream: null, path: method.path };
    this.#operations.set(id, open);
    const done: OnResponse<Uint8Array> = (response, error, provenance) => {
      open.provenance = provenance;
      if (this.#operations.get(id) !== open) {
        // The client has cancelled the call or disconnected.
        if (response instanceof Pieces) response.close();
      } else if (response instanceof Pieces && this.#takesPieces) {
        this.#unsent.set(id, response);
        this.#sendPieces();
      } else {
        this.#endCall(id, error ?? whole(must(response, 'neither response nor error')));
      }
    };
    const mayRead = method.effect === 'read' || method.freshness;
    const own = mayRead
      ? { ...context, hasLeft: () => this.#operations.get(id) !== open }
      : context;
    dispatcher.begin(this.#codec, open.path, request, own, hungUp?.signal, done);
  }

  #endCall(id: number, result: Uint8Array | EtcdError): void {
    if (result instanceof EtcdError) this.#writer.fail(id, result);
    else this.#write(id, result, 'nothing', this.#operations.get(id)?.provenance);
    this.#operations.delete(id);
    this.#flushSoon();
    if (result instanceof EtcdError) this.#closeWithoutPassword(result);
  }

  /**
   * The password may be right although its receipt is refused, for example if the user was added
   * after the hello. A client that sends its password only once would keep this session for ever.
   */
  #closeWithoutPassword(error: EtcdError): void {
    if (hasLostPassword(this.#context) && EtcdError.is(error, 'invalidAuthToken')) this.stop();
  }

  /**
   * The only place that cuts a response into frames.
   * @param follows what comes after these bytes: more of this response, another one, or nothing
   */
  #write(
    id: number,
    bytes: Uint8Array,
    follows: 'piece' | 'response' | 'nothing',
    provenance?: Provenance,
  ): void {
    const { frameBytesMax } = responseLimits;
    let rest = bytes;
    for (; this.#takesPieces && rest.length > frameBytesMax; rest = rest.subarray(frameBytesMax)) {
      this.#writer.piece(id, rest.subarray(0, frameBytesMax));
      this.#flush();
    }
    if (follows === 'piece') this.#writer.piece(id, rest);
    else this.#writer.answer(id, rest, follows === 'response', provenance);
  }

  /** Encodes large responses as long as the client keeps up. Its next acknowledgement continues. */
  #sendPieces(): void {
    for (const [id, pieces] of this.#unsent) {
      while (this.#unsent.has(id)) {
        if (this.unreadBytes >= responseLimits.unreadBytesMax) return;
        const piece = nextOf(pieces);
        if (piece instanceof Uint8Array) {
          this.#write(id, piece, 'piece');
          this.#flushSoon();
        } else {
          this.#dropPieces(id);
          this.#endCall(id, piece ?? EMPTY_BYTES);
        }
      }
    }
  }

  #dropPieces(id: number): void {
    this.#unsent.get(id)?.close();
    this.#unsent.delete(id);
  }

  #open(
    method: Method,
    operation: Operation,
    context: CallContext,
    { streams }: SocketService,
  ): void {
    const { id, action, request } = operation;
    const open: OpenOperation = { hungUp: null, stream: null, path: method.path };
    this.#operations.set(id, open);
    const sink = new SessionSink(id, this);
    const stream = streams.open(method, context, sink, this.#changed);
    open.stream = stream;
    stream.receiveBinary(request);
    if (action === Action.finish || method.kind === 'server_streaming') stream.halfClosed();
  }

  /** Passes on a further request, the end of the requests, or a cancellation. */
  #continue({ id, action, request }: Operation): void {
    const open = this.#operations.get(id);
    // The operation may have ended while the client's frame was in flight.
    if (open === undefined) {
      if (action === Action.send) this.#refuse(id, EtcdError.of('operationNotOpen'));
      return;
    }
    if (action === Action.cancel) {
      this.#operations.delete(id);
      this.#dropPieces(id);
      open.stream?.gone();
      open.hungUp?.abort();
    } else if (action === Action.finish) {
      open.stream?.halfClosed();
    } else if (action === Action.send) {
      open.stream?.receiveBinary(request);
    } else {
      // An error under this id would look like the response of the open operation.
      this.#close(CloseCode.protocolError, `action ${action} is not known`);
    }
  }

  #refuse(id: number, error: EtcdError): void {
    this.#writer.fail(id, error);
    this.#flushSoon();
  }

  /** Handles an acknowledgement. @returns false if the client cannot have received that much */
  #took(receivedBytes: number, service: SocketService): boolean {
    if (receivedBytes < this.#takenBytes || receivedBytes > this.#sentBytes) {
      this.#close(CloseCode.protocolError, `${receivedBytes} bytes were not sent`);
      return false;
    }
    const bytes = receivedBytes - this.#takenBytes;
    this.#takenBytes = receivedBytes;
    if (bytes > 0) this.unreadSinceMs = service.nowMs();
    service.sessions.unread(-bytes);
    for (;;) {
      const [first] = this.#underway;
      if (first === undefined || first.endBytes > receivedBytes) return true;
      this.#underway.shift();
      first.sink.acked(first.bytes);
    }
  }

  /**
   * Flushes at the end of the event, so that responses leave together, or at once if they are
   * large.
   */
  #flushSoon(): void {
    if (this.#writer.length >= limits.sessionAnswerFrameBytes) return this.#flush();
    if (this.#flushing) return;
    this.#flushing = true;
    microtask(() => {
      this.#flushing = false;
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#over || this.#writer.length === 0) return;
    const frame = this.#writer.take();
    // A client need not acknowledge less.
    if (this.unreadBytes < SESSION_RECEIVED_EVERY_BYTES)
      this.unreadSinceMs = this.#service?.nowMs() ?? 0;
    this.#sentBytes += frame.length;
    try {
      this.socket.send(frame);
    } catch {
      // The socket is closed, and its close event follows.
    }
    this.#changed();
    this.#service?.sessions.unread(frame.length);
  }

  #close(code: number, reason: string): void {
    if (this.#over) return;
    this.#flush();
    this.closed();
    try {
      this.socket.close(code, shortened(reason));
    } catch {
      // The socket was closed before.
    }
  }

  /** Returns null while an operation is open that another instance cannot continue. */
  #save(): SavedSession | null {
    const streams: SavedStream[] = [];
    for (const [id, { stream, path }] of this.#operations) {
      const saved = stream?.save() ?? null;
      if (stream === null || saved === null) return null;
      streams.push({ id, path, saved, context: stream.context });
    }
    const hello = { context: this.#context, takesPieces: this.#takesPieces };
    return { ...hello, sentBytes: this.#sentBytes, takenBytes: this.#takenBytes, streams };
  }

  #resume(
    service: SocketService,
    { context, takesPieces = false, sentBytes, takenBytes, streams }: SavedSession,
  ): void {
    this.#greeted = true;
    this.#context = context ?? this.#opener;
    this.#takesPieces = takesPieces;
    this.#sentBytes = sentBytes;
    this.#takenBytes = takenBytes;
    this.unreadSinceMs = service.nowMs();
    service.sessions.unread(sentBytes - takenBytes);
    for (const { id, path, context: own = this.#context, saved } of streams) {
      const method = must(methodOf(path), 'a stream that was saved has a method');
      const open: OpenOperation = { hungUp: null, stream: null, path };
      this.#operations.set(id, open);
      const sink = new SessionSink(id, this);
      open.stream = service.streams.resume(method, own, sink, saved, this.#changed);
    }
  }
}

/** The identities with which a socket would continue. */
export function contextsOf({ path, context, session }: Attachment): CallContext[] {
  const { streams = [] } = (path === SESSION_PATH && (session as SavedSession | null)) || {};
  return [context, ...streams.flatMap((stream) => stream.context ?? [])];
}

/** The attachment with its contexts converted, and without those that repeat the session's. */
export function withContexts(
  attachment: Attachment,
  convert: (context: CallContext) => CallContext,
): Attachment {
  const converted = <T extends { readonly context?: CallContext }>(holder: T): T =>
    holder.context ? { ...holder, context: convert(holder.context) } : holder;
  const saved = attachment.path === SESSION_PATH && (attachment.session as SavedSession | null);
  if (!saved) return converted(attachment);
  const session = converted(saved);
  // Only now can a stream of an earlier instance be compared: it has a receipt for its password.
  const streams = saved.streams.map(converted).map(({ context, ...stream }) => {
    const isOwn = context && !(session.context && isAlike(context, session.context));
    return isOwn ? { ...stream, context } : stream;
  });
  return { ...converted(attachment), session: { ...session, streams } };
}

/**
 * Whether two contexts of one socket are equal, apart from what the member can derive again. It
 * cannot derive a sponsor from a token that has expired, and a stream outlasts that token.
 */
function isAlike(a: CallContext, b: CallContext): boolean {
  if (a.admission?.sponsor?.token !== b.admission?.sponsor?.token) return false;
  return a.token === b.token && a.timeoutMs === b.timeoutMs && a.requireLeader === b.requireLeader;
}

/** The next piece, null after the last, or the error that ends the response. */
function nextOf(pieces: Pieces): Uint8Array | EtcdError | null {
  try {
    return pieces.next();
  } catch (error) {
    if (error instanceof EtcdError) return error;
    throw error;
  }
}

/** The response for a client that takes no pieces. */
function whole(response: Uint8Array | Pieces): Uint8Array {
  if (!(response instanceof Pieces)) return response;
  const all: Uint8Array[] = [];
  for (let piece = response.next(); piece !== null; piece = response.next()) all.push(piece);
  return concatBytes(all);
}

function isSpoken({ version }: Hello): boolean {
  return version === SESSION_VERSION;
}
