import type { Duplex } from 'node:stream';
import { ByteBudget } from '../../../shared/api/waiting/byte_budget.ts';
import { grpcProxyLimits } from '../../../shared/config/node/bridge.ts';
import { wallClock } from '../../../shared/lib/timers.ts';
import {
  ConnectionError,
  ErrorCode,
  encodeFrame,
  encodeHeaderFrames,
  Flag,
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  FrameType,
  INITIAL_WINDOW_BYTES,
  uint32,
  WINDOW_BYTES_MAX,
  writeFrameHead,
} from './http2_frame.ts';

/**
 * Writes the frames of a connection. All frames of one turn of the event loop share a write. Data
 * waits for the flow-control windows of the client, and for the socket.
 */
export class FrameWriter {
  readonly #socket: Duplex;
  readonly #unread: () => void;
  #frames: Buffer[] = [];
  #framesBytes = 0;
  #windowBytes = INITIAL_WINDOW_BYTES;
  /** The client has reduced its header table, which the next header block must acknowledge. */
  #mustSendTableSize = false;
  /** Streams whose data waits for a window or for the socket, the longest waiting first. */
  readonly #waiting = new Set<StreamOutlet>();
  /** The large responses to reads that the client has not taken yet. */
  readonly responses = new ByteBudget(
    grpcProxyLimits.bufferBytesMax,
    { countMax: Infinity, refusal: 'tooManyLargeReplies' },
    wallClock,
  );
  /** The window of a new stream and the largest frame, by the settings of the client. */
  streamWindowBytes = INITIAL_WINDOW_BYTES;
  frameBytesMax = FRAME_BYTES_MAX;

  /** @param unread called when the client causes responses that it does not read */
  constructor(socket: Duplex, unread: () => void) {
    this.#socket = socket;
    this.#unread = unread;
  }

  /** How much data the connection may send. */
  get roomBytes(): number {
    const unsentBytes = this.#socket.writableLength + this.#framesBytes;
    return unsentBytes > grpcProxyLimits.socketBytes ? 0 : this.#windowBytes;
  }

  write(frame: Buffer): void {
    if (this.#frames.push(frame) === 1) process.nextTick(() => this.flush());
    this.#framesBytes += frame.length;
    const unsentBytes = this.#socket.writableLength + this.#framesBytes;
    if (unsentBytes > grpcProxyLimits.unreadBytesMax) this.#unread();
  }

  /**
   * Takes the client's limit for the header table. Header blocks do not use the table here, but a
   * limit below the default must be acknowledged in the next block (RFC 7541, 4.2).
   */
  limitTable(bytes: number): void {
    if (bytes < HEADER_TABLE_BYTES) this.#mustSendTableSize = true;
  }

  /** Returns the header block, with the acknowledgement of a smaller table if one is due. */
  block(block: Buffer): Buffer {
    if (!this.#mustSendTableSize) return block;
    this.#mustSendTableSize = false;
    return Buffer.concat([NO_TABLE, block]);
  }

  /** Reduces the window by data that is about to be written. */
  take(bytes: number): void {
    this.#windowBytes -= bytes;
  }

  /** Enlarges the window. @throws ConnectionError */
  grant(bytes: number): void {
    this.#windowBytes += bytes;
    if (this.#windowBytes > WINDOW_BYTES_MAX) {
      throw new ConnectionError(ErrorCode.flowControlError, 'the window is too large');
    }
    this.#resume();
  }

  wait(stream: StreamOutlet): void {
    this.#waiting.add(stream);
  }

  forget(stream: StreamOutlet): void {
    this.#waiting.delete(stream);
  }

  flush(): void {
    const frames = this.#frames;
    const [first] = frames;
    if (first === undefined) return;
    const isLarge = this.#framesBytes > frames.length * COPIED_BYTES;
    this.#frames = [];
    this.#framesBytes = 0;
    if (frames.length === 1) return this.#send(first);
    if (!isLarge) return this.#send(Buffer.concat(frames));
    this.#socket.cork();
    for (const frame of frames) this.#send(frame);
    this.#socket.uncork();
  }

  #send(bytes: Buffer): void {
    // The 'drain' event would not do: a write that the kernel accepts at once does not emit it.
    this.#socket.write(bytes, this.#written);
  }

  readonly #written = (): void => {
    if (this.#waiting.size > 0) this.#resume();
  };

  #resume(): void {
    for (const stream of [...this.#waiting]) {
      if (this.roomBytes <= 0) return;
      // A stream that still has to wait goes to the end of the queue.
      this.#waiting.delete(stream);
      stream.resume();
    }
  }
}

/** To copy frames up to this average size together costs less than to write each. */
const COPIED_BYTES = 4_096;
/** The default of SETTINGS_HEADER_TABLE_SIZE. */
const HEADER_TABLE_BYTES = 4_096;
/** A change of the table size to 0, which must start a header block. */
const NO_TABLE = Buffer.of(0x20);

const NO_TRAILERS = Buffer.alloc(0);

interface Chunk {
  readonly bytes: Buffer;
  at: number;
  readonly written: (() => void) | null;
}

/** The sending side of a stream. */
export class StreamOutlet {
  readonly #writer: FrameWriter;
  readonly #id: number;
  readonly #ended: () => void;
  #windowBytes: number;
  #chunks: Chunk[] = [];
  /** The header block that ends the stream after its data. */
  #trailers: Buffer | null = null;
  #reservedBytes = 0;
  #over = false;

  /** @param ended called when the end has been written */
  constructor(writer: FrameWriter, id: number, ended: () => void) {
    this.#writer = writer;
    this.#id = id;
    this.#ended = ended;
    this.#windowBytes = writer.streamWindowBytes;
  }

  /**
   * Reserves room for a response until the stream closes, unless it has some.
   * @returns null if it has room now. The promise rejects if the stream closes first.
   */
  reserve(bytes: number): Promise<void> | null {
    if (this.#over || this.#reservedBytes > 0) return null;
    const { responses } = this.#writer;
    const reserved = (): void => {
      this.#reservedBytes = bytes;
      if (this.#over) this.close();
    };
    // The call has its own deadline, which closes the stream.
    const caller = { timeoutMs: Infinity, hasLeft: () => this.#over };
    if (!responses.tryReserve(bytes)) return responses.reserve(bytes, caller, reserved);
    reserved();
    return null;
  }

  headers(block: Buffer): void {
    if (this.#over) return;
    this.#writer.write(encodeHeaderFrames(0, this.#id, this.#writer.block(block)));
  }

  /** @param written called when flow control has let the last byte pass */
  data(bytes: Buffer, written: (() => void) | null): void {
    if (this.#over) return;
    this.#chunks.push({ bytes, at: 0, written });
    if (this.#chunks.length === 1) this.resume();
  }

  end(trailers: Buffer): void {
    if (this.#over) return;
    this.#trailers = trailers;
    if (this.#chunks.length === 0) this.#end(trailers);
  }

  /** Ends the stream without trailers, which only gRPC uses. */
  finish(): void {
    this.end(NO_TRAILERS);
  }

  /** Resets the stream, because the response cannot be completed. */
  abort(): void {
    if (this.#over) return;
    const code = uint32(ErrorCode.internalError);
    this.#writer.write(encodeFrame(FrameType.reset, 0, this.#id, code));
    this.close();
    this.#ended();
  }

  /** Sends a complete response, in a single buffer if flow control lets it pass at once. */
  answer(plainHead: Buffer, body: Buffer, trailers: Buffer): void {
    if (this.#over) return;
    const room = Math.min(this.#windowBytes, this.#writer.roomBytes, this.#writer.frameBytesMax);
    if (body.length > room || this.#chunks.length > 0) {
      this.headers(plainHead);
      this.data(body, null);
      return this.end(trailers);
    }
    const head = this.#writer.block(plainHead);
    this.#writer.take(body.length);
    const length = head.length + body.length + trailers.length + 3 * FRAME_HEADER_BYTES;
    const frames = Buffer.allocUnsafe(length);
    const { headers, data } = FrameType;
    let at = this.#put(frames, 0, { payload: head, type: headers, flags: Flag.endHeaders });
    at = this.#put(frames, at, { payload: body, type: data, flags: 0 });
    const flags = Flag.endHeaders | Flag.endStream;
    this.#put(frames, at, { payload: trailers, type: headers, flags });
    this.#writer.write(frames);
    this.close();
    this.#ended();
  }

  /** Drops the data of which nothing has been sent. */
  discard(): void {
    const [first] = this.#chunks;
    this.#chunks = first === undefined || first.at === 0 ? [] : [first];
  }

  /** Drops all pending data. The stream sends nothing after this. */
  close(): void {
    this.#over = true;
    this.#chunks = [];
    this.#writer.forget(this);
    const bytes = this.#reservedBytes;
    this.#reservedBytes = 0;
    if (bytes > 0) this.#writer.responses.release(bytes);
  }

  /** Whether the window would stay within the limit of the protocol. */
  canGrant(bytes: number): boolean {
    return this.#windowBytes + bytes <= WINDOW_BYTES_MAX;
  }

  /** Changes the window, which new settings may also reduce. @throws ConnectionError */
  grant(bytes: number): void {
    if (!this.canGrant(bytes)) {
      throw new ConnectionError(ErrorCode.flowControlError, 'the window is too large');
    }
    this.#windowBytes += bytes;
    if (bytes > 0) this.resume();
  }

  /** Sends as much data as flow control allows. */
  resume(): void {
    for (let chunk = this.#chunks[0]; chunk !== undefined; chunk = this.#chunks[0]) {
      const left = chunk.bytes.length - chunk.at;
      const room = Math.min(this.#windowBytes, this.#writer.roomBytes);
      if (room <= 0) return this.#writer.wait(this);
      const size = Math.min(left, room, grpcProxyLimits.socketBytes);
      this.#windowBytes -= size;
      this.#writer.take(size);
      this.#writer.write(this.#dataFrames(chunk.bytes.subarray(chunk.at, chunk.at + size)));
      chunk.at += size;
      if (size < left) continue;
      this.#chunks.shift();
      chunk.written?.();
    }
    if (this.#trailers !== null && !this.#over) this.#end(this.#trailers);
  }

  /** Divides the data into frames. They share a buffer, so that the data is copied once. */
  #dataFrames(bytes: Buffer): Buffer {
    const { frameBytesMax } = this.#writer;
    const count = Math.max(1, Math.ceil(bytes.length / frameBytesMax));
    const frames = Buffer.allocUnsafe(bytes.length + count * FRAME_HEADER_BYTES);
    let at = 0;
    for (let from = 0; from < count * frameBytesMax; from += frameBytesMax) {
      const payload = bytes.subarray(from, from + frameBytesMax);
      at = this.#put(frames, at, { payload, type: FrameType.data, flags: 0 });
    }
    return frames;
  }

  #end(trailers: Buffer): void {
    if (trailers === NO_TRAILERS) {
      this.#writer.write(encodeFrame(FrameType.data, Flag.endStream, this.#id, trailers));
    } else {
      const block = this.#writer.block(trailers);
      this.#writer.write(encodeHeaderFrames(Flag.endStream, this.#id, block));
    }
    this.close();
    this.#ended();
  }

  #put(
    into: Buffer,
    at: number,
    frame: { readonly payload: Buffer; readonly type: number; readonly flags: number },
  ): number {
    const { payload, type, flags } = frame;
    const head = { length: payload.length, type, flags, stream: this.#id };
    const begin = writeFrameHead(into, at, head);
    into.set(payload, begin);
    return begin + payload.length;
  }
}
