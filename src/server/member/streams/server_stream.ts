import type { Message } from '@bufbuild/protobuf';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, EtcdError, UnclearRequest } from '../../../shared/api/errors/error.ts';
import type { WatchRequest, WatchResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { decodeJsonNext } from '../../../shared/api/json/json.ts';
import type { Method } from '../../../shared/api/methods.ts';
import { descriptorOf } from '../../../shared/api/protobuf/descriptors.ts';
import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import type { WatchTransport } from '../../watch/watch_stream.ts';
import type { Schedule } from '../platform/timers.ts';
import type { ResponseSink, StreamRoute, StreamSession } from '../requests/service.ts';
import { type Dispatcher, JSON_CODEC, measured, PROTOBUF_CODEC } from '../rpc/dispatch.ts';
import type { StreamSink } from './stream_sink.ts';

/** With a longer delay, setTimeout fires at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The registry of a member's streams. */
export interface StreamOwner {
  readonly dispatcher: Dispatcher;
  readonly schedule: Schedule;
  /** How much a stream may buffer. */
  readonly bufferBytesMax: number;
  /** The stream has begun, and counts as open. */
  opened(stream: ServerStream): void;
  /** The stream has ended. */
  closed(stream: ServerStream, code: Code): void;
  /** The stream has sent or received a message, so the result of `save` has changed. */
  changed(stream: ServerStream): void;
  /** The stream has sent a message. The owner decides whether it buffers too much. */
  buffered(stream: ServerStream): void;
  /** See {@link WatchTransport.isCrowded}. */
  isCrowded(callback: () => void): boolean;
}

/**
 * An open stream, between the session of a service and the sink of a transport. It decodes
 * requests, enforces the deadline, and closes the session exactly once however the stream ends.
 */
export class ServerStream implements ResponseSink, WatchTransport {
  readonly method: Method;
  context: CallContext;
  readonly sink: StreamSink;
  /** When the stream was opened, by the member's clock, for metrics. */
  startMs = 0;
  /** The buffered bytes that the owner has counted. */
  countedBytes = 0;
  /** The largest message that may be in the buffer. */
  largestBytes = 0;
  readonly #owner: StreamOwner;
  readonly #dispatcher: Dispatcher;
  #session: StreamSession | null = null;
  #cancelDeadline: (() => void) | null = null;
  /** The number of requests that the session has received. */
  #requests = 0;
  /** Deferred calls of a client that is not authenticated yet; null after that. */
  #early: (() => void)[] | null = null;
  #earlyBytes = 0;
  /** Deferred calls of the session while the member confirms the admission; otherwise null. */
  #held: (() => void)[] | null = null;
  #over = false;

  constructor(method: Method, context: CallContext, sink: StreamSink, owner: StreamOwner) {
    this.method = method;
    this.context = context;
    this.sink = sink;
    this.#owner = owner;
    this.#dispatcher = owner.dispatcher;
  }

  get over(): boolean {
    return this.#over;
  }

  /** Begins once the client is authenticated, and defers its requests until then. */
  admit(admitted: CallContext | Promise<CallContext>, begin: () => void): void {
    const early: (() => void)[] = [];
    this.#early = early;
    const admit = (context: CallContext) => {
      this.#early = null;
      if (this.#over) return;
      this.context = context;
      begin();
      for (const act of early) act();
    };
    if (admitted instanceof Promise)
      inBackground(admitted.then(admit, (error) => this.#failed(error)));
    else admit(admitted);
  }

  open(route: StreamRoute): void {
    this.#begin(() => route.open(this as ResponseSink<never>, this.context));
  }

  /** Continues from the saved session of an earlier instance. */
  resume(route: StreamRoute, saved: unknown): void {
    const { resume } = route;
    if (!resume) return this.end(EtcdError.of('stopped'));
    this.#begin(() => resume(saved, this as ResponseSink<never>, this.context));
  }

  /** Receives one or more requests. The text ends where a request ends. */
  receive(text: string): void {
    if (this.#early !== null) return this.#putOff(() => this.receive(text), text.length);
    this.#dispatcher.host.meter.received(text.length);
    if (this.method.kind === 'server_streaming') return this.#receiveOnly(text);
    let offset = 0;
    for (let count = 0; !this.#over; count++) {
      if (count === limits.streamRequestsMax) return this.end(tooManyRequests());
      const next = this.#decode(() => {
        const decoded = decodeJsonNext(this.method.input, text, offset);
        if (decoded !== null) requireContent(measured(decoded.message, decoded.end - offset));
        return decoded;
      });
      if (next === null) return;
      offset = next.end;
      this.#receive(next.message);
    }
  }

  /** Receives one request in protobuf. */
  receiveBinary(bytes: Uint8Array): void {
    if (this.#early !== null) return this.#putOff(() => this.receiveBinary(bytes), bytes.length);
    if (this.#over) return;
    this.#dispatcher.host.meter.received(bytes.length);
    const request = this.#decode(() =>
      PROTOBUF_CODEC.decode(descriptorOf(this.method.input), bytes),
    );
    if (request !== null) this.#receive(request);
  }

  halfClosed(): void {
    if (this.#early !== null) return this.#putOff(() => this.halfClosed(), 0);
    if (!this.#over) this.#guarded(() => this.#session?.halfClosed());
  }

  /** The client has disconnected. */
  gone(): void {
    this.#finish(Code.canceled);
  }

  /** The state from which another instance can resume the session, or null. */
  save(): unknown {
    return this.#over || this.#held !== null ? null : (this.#session?.save?.() ?? null);
  }

  /** Ends the stream if its admission has ended. Nothing is sent while that is not known. */
  confirmAdmission(): void {
    if (this.context.admission === undefined || this.#held !== null || this.#over) return;
    this.#guarded(() => {
      const confirming = this.#dispatcher.confirm(this.context);
      if (confirming === null) return;
      const held: (() => void)[] = [];
      this.#held = held;
      const release = () => {
        this.#held = null;
        for (const act of held) act();
        this.changed();
      };
      confirming.then(release).catch((error: unknown) => this.#failed(error));
    });
  }

  send(message: never): void {
    this.#send(() => this.sink.send(descriptorOf(this.method.output), message, this.context.utf8));
  }

  sendPart(part: WatchResponse): boolean {
    const { utf8 = false } = this.context;
    return this.#send(() => this.sink.sendPart(part, utf8, this.#owner.bufferBytesMax)) === 0;
  }

  dropParts(): void {
    if (this.#held === null) this.sink.dropParts();
    else this.#held.push(() => this.dropParts());
  }

  isCrowded(callback: () => void): boolean {
    return this.#owner.isCrowded(callback);
  }

  end(error?: EtcdError): void {
    if (this.#over) return;
    if (this.#held !== null && error === undefined) return void this.#held.push(() => this.end());
    this.sink.end(error ?? null);
    this.#finish(error?.code ?? Code.ok);
  }

  /** A stream that holds messages back counts as full, so that its session pauses. */
  get bufferedBytes(): number {
    return this.#held?.length ? limits.watchBurstBytes + 1 : this.sink.bufferedBytes;
  }

  drained(callback: () => void): void {
    if (this.#held !== null) return void this.#held.push(() => this.drained(callback));
    this.sink.drained(() => {
      if (!this.#over) this.#guarded(callback);
    });
  }

  changed(): void {
    if (!this.#over) this.#owner.changed(this);
  }

  /** @returns the bytes that the sink has sent; null if it did not get the message now */
  #send(send: () => number): number | null {
    this.confirmAdmission();
    if (this.#over) return null;
    if (this.#held !== null) {
      this.#held.push(() => this.#send(send));
      this.#owner.changed(this);
      return null;
    }
    const bytes = send();
    this.largestBytes = Math.max(this.largestBytes, bytes);
    this.#dispatcher.host.meter.sent(bytes);
    this.#owner.changed(this);
    this.#owner.buffered(this);
    return bytes;
  }

  /** Many requests may wait if they are small: a client renews all its leases at once. */
  #putOff(act: () => void, bytes: number): void {
    if (this.#over) return;
    this.#earlyBytes += bytes;
    const areSmall = this.#earlyBytes <= limits.streamHighWaterBytes;
    const countMax = areSmall ? limits.streamRequestsMax : limits.socketQueueMessagesMax;
    if ((this.#early?.length ?? 0) >= countMax) {
      return this.end(EtcdError.of('tooManyEarlyMessages'));
    }
    this.#early?.push(act);
  }

  #begin(open: () => StreamSession<never>): void {
    this.#owner.opened(this);
    const { timeoutMs } = this.context;
    if (timeoutMs !== null && timeoutMs < TIMER_MS_MAX) {
      if (timeoutMs <= 0) return this.end(EtcdError.of('deadlineExceeded'));
      const late = () => this.end(EtcdError.of('deadlineExceeded'));
      this.#cancelDeadline = this.#owner.schedule(late, timeoutMs);
    }
    this.#guarded(() => {
      const session = open();
      this.#session = session as StreamSession;
      // The session ended the stream before `open` returned it.
      if (this.#over) session.closed();
    });
  }

  /** Receives the request of a method that takes only one. An empty text is an empty message. */
  #receiveOnly(text: string): void {
    const request = this.#decode(() => JSON_CODEC.decode(descriptorOf(this.method.input), text));
    if (request !== null) this.#receive(request);
  }

  #receive(request: unknown): void {
    this.confirmAdmission();
    if (this.#over) return;
    this.#requests++;
    this.#owner.changed(this);
    this.#guarded(() => {
      // The opening of the stream has counted for its first request.
      if (this.#requests > 1) this.#dispatcher.count(this.method.path, this.context);
      this.#session?.receive(request as never);
    });
  }

  /** Returns null if there is nothing to decode, or if decoding failed and ended the stream. */
  #decode<T>(decode: () => T | null): T | null {
    try {
      return decode();
    } catch (error) {
      this.#refuse(this.#dispatcher.known(this.method.path, error));
      return null;
    }
  }

  /**
   * Ends the stream after a request that cannot be decoded. For a stream of requests, etcd's
   * gateway reports such an error with the code `unknown`, and after the first request it reports
   * nothing; this member always reports it. Requests that etcd accepts and only this member rejects
   * keep their code, as do those that are too large.
   */
  #refuse(error: EtcdError): void {
    const keepsCode = error instanceof UnclearRequest || error.code === Code.resourceExhausted;
    const isUnknown = this.method.kind === 'bidi_streaming' && !keepsCode;
    const shown = isUnknown ? new EtcdError(Code.unknown, error.message) : error;
    if (this.#requests === 0) this.sink.malformed(shown);
    else this.sink.end(shown);
    this.#finish(shown.code);
  }

  #guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#failed(error);
    }
  }

  #failed(error: unknown): void {
    this.end(this.#dispatcher.known(this.method.path, error));
  }

  #finish(code: Code): void {
    if (this.#over) return;
    this.#over = true;
    this.#cancelDeadline?.();
    this.#cancelDeadline = null;
    this.#owner.closed(this, code);
    this.#guarded(() => this.#session?.closed(code));
  }
}

function tooManyRequests(): EtcdError {
  return new EtcdError(Code.invalidArgument, 'etcdserver: too many requests in one message');
}

/**
 * Rejects a JSON watch request without content. Its cause is a misspelled or misplaced name, and
 * the client would wait forever. Over gRPC such a request is ignored, as in etcd, because a later
 * client may send fields that only later servers know.
 * @throws UnclearRequest that names the missing part
 */
function requireContent(request: Message): void {
  if (request.$typeName !== 'etcdserverpb.WatchRequest') return;
  if ((request as WatchRequest).requestUnion.case !== undefined) return;
  throw new UnclearRequest(
    'the request has no "create_request", "cancel_request" or "progress_request"',
  );
}
