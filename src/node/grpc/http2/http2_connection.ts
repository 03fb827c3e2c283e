import type { Duplex } from 'node:stream';
import { grpcProxyLimits } from '../../../shared/config/node/bridge.ts';
import { closeSoon } from '../../front/connection.ts';
import { FrameReader, type TakeFrame } from './frame_reader.ts';
import { FrameWriter, StreamOutlet } from './frame_writer.ts';
import { type Headers, HpackDecoder, HpackError, isRequest, MalformedHeaders } from './hpack.ts';
import {
  ConnectionError,
  checkLength,
  decodeSettings,
  ErrorCode,
  encodeFrame,
  encodeSettings,
  Flag,
  FrameType,
  INITIAL_WINDOW_BYTES,
  protocolError,
  Setting,
  uint32,
  withoutPadding,
} from './http2_frame.ts';
import type { OpenBlock, ServerStream, Stream, StreamReceiver } from './http2_stream.ts';
import { Pace } from './pace.ts';
import { ReceiveWindow } from './receive_window.ts';

/**
 * The server side of an HTTP/2 connection (RFC 9113), limited to what gRPC needs: no push, no
 * priorities, and trailers from clients are ignored. Node's own HTTP/2 needs four times the CPU
 * time, and grpc-js five times. Node's also rejects the URLs that etcdctl 3.4 sends as
 * `:authority`.
 */
export class Http2Connection {
  readonly #socket: Duplex;
  readonly #accept: (stream: ServerStream, headers: Headers) => StreamReceiver;
  readonly #writer: FrameWriter;
  readonly #hpack = new HpackDecoder(grpcProxyLimits.headersBytesMax);
  readonly #streams = new Map<number, Stream>();
  readonly #reader = new FrameReader();
  #state: 'settings' | 'open' | 'over' = 'settings';
  /** Which GOAWAY frame has been sent: the announcement, or the one that names the last stream. */
  #closing: 'announced' | 'final' | null = null;
  #lastId = 0;
  #block: OpenBlock | null = null;
  readonly #window = new ReceiveWindow(grpcProxyLimits.connectionWindowBytes);
  #keptBytes = 0;
  readonly #resets = new Pace(
    grpcProxyLimits.resetsBurst,
    grpcProxyLimits.resetsPerSecond,
    performance.now(),
  );

  /** @param accept called for each request with valid headers */
  constructor(socket: Duplex, accept: (stream: ServerStream, headers: Headers) => StreamReceiver) {
    this.#socket = socket;
    this.#accept = accept;
    this.#writer = new FrameWriter(socket, () =>
      this.#fail(new ConnectionError(CALM, 'the client does not read its responses')),
    );
    socket.on('data', (chunk: Buffer) => this.#guarded(() => this.#reader.read(chunk, this.#take)));
    socket.on('end', () => socket.end());
    socket.on('close', () => this.#over());
    socket.on('error', () => undefined);
    this.#guarded(() => this.#sendSettings());
    socket.resume();
  }

  /**
   * Closes the connection without interrupting a call: a GOAWAY frame keeps the client from opening
   * more streams, and the socket closes when the open ones have ended.
   */
  drain(): void {
    if (this.#isOver || this.#closing !== null) return;
    this.#closing = 'announced';
    this.#stopStreams();
    this.#writeGoAway(LAST_ID_MAX, ErrorCode.noError);
    // Requests in flight are still served. The client acknowledges the ping after sending them.
    this.#writer.write(encodeFrame(FrameType.ping, 0, 0, DRAIN_PING));
    setTimeout(() => this.#refuseStreams(), grpcProxyLimits.goodbyeMs).unref();
  }

  #refuseStreams(): void {
    if (this.#isOver || this.#closing !== 'announced') return;
    this.#closing = 'final';
    this.#writeGoAway(this.#lastId, ErrorCode.noError);
    this.#stopStreams();
    this.#closeIfDone();
  }

  #stopStreams(): void {
    for (const { receiver } of [...this.#streams.values()]) receiver?.stopping();
  }

  #closeIfDone(): void {
    if (this.#closing !== 'final' || this.#streams.size > 0 || this.#isOver) return;
    this.#over();
    this.#closeSocket();
  }

  /** Closes the socket after the pending writes, or at a timeout if the client does not read. */
  #closeSocket(): void {
    this.#writer.flush();
    closeSoon(this.#socket);
    setTimeout(() => this.#socket.destroy(), grpcProxyLimits.goodbyeMs).unref();
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get #isOver(): boolean {
    return this.#state === 'over';
  }

  #sendSettings(): void {
    const settings = encodeSettings([
      [Setting.maxConcurrentStreams, grpcProxyLimits.streamsPerConnectionMax],
      [Setting.initialWindowSize, grpcProxyLimits.streamWindowBytes],
      [Setting.maxHeaderListSize, grpcProxyLimits.headersBytesMax],
    ]);
    const more = grpcProxyLimits.connectionWindowBytes - INITIAL_WINDOW_BYTES;
    this.#writer.write(settings);
    this.#writer.write(encodeFrame(FrameType.windowUpdate, 0, 0, uint32(more)));
  }

  #guarded(work: () => void): void {
    if (this.#state === 'over') return;
    try {
      work();
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Closes the connection, and sends the client the reason. */
  #fail(error: unknown): void {
    if (this.#state === 'over') return;
    let code: ErrorCode = ErrorCode.internalError;
    if (error instanceof ConnectionError) code = error.code;
    else if (error instanceof HpackError) code = ErrorCode.compressionError;
    this.#over();
    this.#writeGoAway(this.#lastId, code, error instanceof Error ? error.message : '');
    this.#closeSocket();
  }

  #over(): void {
    if (this.#state === 'over') return;
    this.#state = 'over';
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    for (const { out, receiver } of streams) {
      out.close();
      receiver?.closed();
    }
  }

  readonly #take: TakeFrame = (type, flags, id, payload) => {
    this.#frame(type, flags, id, payload);
    return !this.#isOver;
  };

  #frame(type: number, flags: number, id: number, payload: Buffer): void {
    if (this.#state === 'settings' && type !== FrameType.settings)
      protocolError('the first frame must be SETTINGS');
    if (this.#block !== null && type !== FrameType.continuation)
      protocolError('a header block is incomplete');
    switch (type) {
      case FrameType.data:
        return this.#data(flags, id, payload);
      case FrameType.headers:
        return this.#headers(flags, id, payload);
      case FrameType.continuation:
        return this.#continuation(flags, id, payload);
      case FrameType.reset:
        return this.#reset(id, payload);
      case FrameType.settings:
        return this.#settings(flags, id, payload);
      case FrameType.ping:
        return this.#ping(flags, id, payload);
      case FrameType.windowUpdate:
        return this.#windowUpdate(id, payload);
      case FrameType.pushPromise:
        return protocolError('clients must not push');
      case FrameType.priority:
        if (id === 0) protocolError('PRIORITY without a stream');
        return checkLength(payload, 5);
      case FrameType.goAway:
        // The client closes the connection when it has received its responses.
        if (id !== 0) protocolError('GOAWAY on a stream');
        return;
      default:
      // Frames of unknown types are ignored.
    }
  }

  #data(flags: number, id: number, payload: Buffer): void {
    if (id === 0 || id > this.#lastId) protocolError('DATA on an idle stream');
    const stream = this.#streams.get(id);
    this.#sendWindowUpdate(0, this.#window.take(payload.length));
    // The stream has already ended.
    if (stream === undefined) return;
    if (stream.ended) return this.#abortStream(stream, ErrorCode.streamClosed);
    const isLast = (flags & Flag.endStream) !== 0;
    const more = stream.window.take(payload.length);
    if (!isLast) this.#sendWindowUpdate(id, more);
    stream.ended = isLast;
    stream.receiver?.data(withoutPadding(flags, payload), isLast);
  }

  #sendWindowUpdate(id: number, bytes: number): void {
    if (bytes === 0) return;
    this.#writer.write(encodeFrame(FrameType.windowUpdate, 0, id, uint32(bytes)));
  }

  #headers(flags: number, id: number, payload: Buffer): void {
    if (id % 2 === 0) protocolError('client stream ids must be odd');
    let fragment = withoutPadding(flags, payload);
    if ((flags & Flag.priority) !== 0) {
      if (fragment.length < 5) protocolError('a priority is truncated');
      fragment = fragment.subarray(5);
    }
    const ends = (flags & Flag.endStream) !== 0;
    if ((flags & Flag.endHeaders) !== 0) return this.#request(id, ends, fragment);
    this.#block = { id, ends, parts: [fragment], bytes: fragment.length };
  }

  #continuation(flags: number, id: number, payload: Buffer): void {
    const block = this.#block;
    if (block === null || block.id !== id) return protocolError('CONTINUATION without HEADERS');
    if (payload.length > 0) block.parts.push(payload);
    // Even an empty frame costs memory and time.
    block.bytes += Math.max(payload.length, CONTINUATION_BYTES_MIN);
    if (block.bytes > grpcProxyLimits.headersBytesMax) {
      throw new ConnectionError(CALM, 'the headers are too large');
    }
    if ((flags & Flag.endHeaders) === 0) return;
    this.#block = null;
    this.#request(id, block.ends, Buffer.concat(block.parts));
  }

  #request(id: number, ends: boolean, block: Buffer): void {
    const headers = this.#decode(id, block);
    if (headers === null) return;
    if (id <= this.#lastId) return this.#trailers(id, ends, headers);
    this.#lastId = id;
    if (!isRequest(headers)) {
      return this.#writeReset(id, ErrorCode.protocolError);
    }
    const isFull = this.#streams.size >= grpcProxyLimits.streamsPerConnectionMax;
    if (isFull || this.#closing === 'final') return this.#writeReset(id, ErrorCode.refusedStream);
    const stream: Stream = {
      id,
      out: new StreamOutlet(this.#writer, id, () => this.#answered(stream)),
      receiver: null,
      window: new ReceiveWindow(grpcProxyLimits.streamWindowBytes),
      keptBytes: 0,
      ended: ends,
      keep: (bytes) => this.#keep(stream, bytes),
    };
    this.#streams.set(id, stream);
    stream.receiver = this.#accept(stream, headers);
    if (ends) stream.receiver.data(NOTHING, true);
  }

  /** Returns null for malformed headers, which end only their own stream. @throws HpackError */
  #decode(id: number, block: Buffer): Headers | null {
    try {
      return this.#hpack.decode(block);
    } catch (error) {
      if (!(error instanceof MalformedHeaders)) throw error;
      const code = error.isTooLarge ? CALM : ErrorCode.protocolError;
      const stream = this.#streams.get(id);
      this.#lastId = Math.max(this.#lastId, id);
      if (stream === undefined) this.#writeReset(id, code);
      else this.#abortStream(stream, code);
      return null;
    }
  }

  /** Handles trailers, which HTTP/2 allows but gRPC clients do not send. */
  #trailers(id: number, ends: boolean, headers: Headers): void {
    if (headers.has(':path')) protocolError('the stream id is already used');
    const stream = this.#streams.get(id);
    // The stream has already ended.
    if (stream === undefined) return;
    if (stream.ended) return this.#abortStream(stream, ErrorCode.streamClosed);
    if (!ends) return this.#abortStream(stream, ErrorCode.protocolError);
    stream.ended = true;
    stream.receiver?.data(NOTHING, true);
  }

  #reset(id: number, payload: Buffer): void {
    checkLength(payload, 4);
    if (id === 0 || id > this.#lastId) protocolError('RST_STREAM on an idle stream');
    this.#countReset();
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    this.#forget(stream);
    stream.out.close();
    stream.receiver?.closed();
    this.#closeIfDone();
  }

  /**
   * Reads more slowly from a client that cancels too many calls, because each of them costs the
   * server more than the client.
   */
  #countReset(): void {
    const pauseMs = this.#resets.count(performance.now());
    if (pauseMs < 1 || this.#socket.isPaused()) return;
    this.#socket.pause();
    setTimeout(() => this.#socket.resume(), pauseMs);
  }

  #settings(flags: number, id: number, payload: Buffer): void {
    if (id !== 0) protocolError('SETTINGS on a stream');
    if (this.#state === 'settings') this.#state = 'open';
    if ((flags & Flag.ack) !== 0) return checkLength(payload, 0);
    const { headerTableSize, maxFrameSize, initialWindowSize } = decodeSettings(payload);
    // The client applies its settings when it reads the acknowledgement, so data that relies on
    // them must come after it.
    this.#writer.write(encodeFrame(FrameType.settings, Flag.ack, 0, NOTHING));
    if (headerTableSize !== null) this.#writer.limitTable(headerTableSize);
    if (maxFrameSize !== null) {
      this.#writer.frameBytesMax = Math.min(maxFrameSize, grpcProxyLimits.sentFrameBytesMax);
    }
    // The window changes last, because a larger one may release data.
    if (initialWindowSize === null) return;
    const change = initialWindowSize - this.#writer.streamWindowBytes;
    this.#writer.streamWindowBytes = initialWindowSize;
    for (const { out } of this.#streams.values()) out.grant(change);
  }

  #ping(flags: number, id: number, payload: Buffer): void {
    if (id !== 0) protocolError('PING on a stream');
    checkLength(payload, 8);
    if ((flags & Flag.ack) === 0) {
      this.#writer.write(encodeFrame(FrameType.ping, Flag.ack, 0, payload));
    } else if (payload.equals(DRAIN_PING)) {
      this.#refuseStreams();
    }
  }

  #windowUpdate(id: number, payload: Buffer): void {
    checkLength(payload, 4);
    if (id > this.#lastId) protocolError('WINDOW_UPDATE on an idle stream');
    const bytes = payload.readUInt32BE(0) & 0x7fffffff;
    if (id === 0) {
      if (bytes === 0) protocolError('WINDOW_UPDATE with increment 0');
      return this.#writer.grant(bytes);
    }
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    if (bytes === 0) return this.#abortStream(stream, ErrorCode.protocolError);
    if (!stream.out.canGrant(bytes)) return this.#abortStream(stream, ErrorCode.flowControlError);
    stream.out.grant(bytes);
  }

  #keep(stream: Stream, bytes: number): void {
    stream.keptBytes += bytes;
    this.#keptBytes += bytes;
    if (this.#keptBytes <= grpcProxyLimits.receivingBytesMax) return;
    throw new ConnectionError(CALM, 'too many messages are not whole');
  }

  /** The response is complete, so the client need not send the rest of its request. */
  #answered(stream: Stream): void {
    this.#forget(stream);
    if (!stream.ended) this.#writeReset(stream.id, ErrorCode.noError);
    this.#closeIfDone();
  }

  /** Resets a stream on which the client has violated the protocol. */
  #abortStream(stream: Stream, code: ErrorCode): void {
    this.#forget(stream);
    stream.out.close();
    this.#writeReset(stream.id, code);
    stream.receiver?.closed();
    this.#closeIfDone();
  }

  #forget(stream: Stream): void {
    this.#streams.delete(stream.id);
    this.#keptBytes -= stream.keptBytes;
    stream.keptBytes = 0;
  }

  #writeReset(id: number, code: ErrorCode): void {
    this.#writer.write(encodeFrame(FrameType.reset, 0, id, uint32(code)));
  }

  #writeGoAway(lastId: number, code: ErrorCode, reason = ''): void {
    const payload = Buffer.concat([uint32(lastId), uint32(code), Buffer.from(reason)]);
    this.#writer.write(encodeFrame(FrameType.goAway, 0, 0, payload));
  }
}

const CALM = ErrorCode.enhanceYourCalm;
const NOTHING = Buffer.alloc(0);
const LAST_ID_MAX = 2 ** 31 - 1;
const DRAIN_PING = Buffer.from('goodbye!');
const CONTINUATION_BYTES_MIN = 1_024;
