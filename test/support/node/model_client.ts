import { encodeHeaders, HpackDecoder } from '../../../src/node/grpc/http2/hpack.ts';
import {
  encodeFrame,
  encodeSettings,
  Flag,
  FRAME_BYTES_MAX,
  FrameType,
  INITIAL_WINDOW_BYTES,
  PREFACE,
  uint32,
} from '../../../src/node/grpc/http2/http2_frame.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { messageOf } from '../../../src/shared/lib/error.ts';
import { intBetween, type Prng } from '../../../src/shared/lib/prng.ts';

/** The data of a stream. Each byte depends on the stream and on its position. */
export function patternOf(id: number, bytes: number): Buffer {
  const data = Buffer.allocUnsafe(bytes);
  for (let at = 0; at < bytes; at++) data[at] = (id * 31 + at * 7 + (at >> 8)) & 0xff;
  return data;
}

interface ModelStream {
  readonly id: number;
  /** The bytes of the request that are still to be sent; -1 after its end. */
  unsentBytes: number;
  /** The expected size of the response. */
  readonly answerBytes: number;
  receivedBytes: number;
  windowBytes: number;
  status: string | null;
  isReset: boolean;
  isAnswered: boolean;
}

/**
 * A client that makes random use of everything that the protocol allows, and checks every frame of
 * the server: the windows, the sizes, the order and each byte.
 */
export class ModelClient {
  readonly streams = new Map<number, ModelStream>();
  readonly #prng: Prng;
  readonly #write: (bytes: Buffer) => void;
  readonly #hpack = new HpackDecoder(2 ** 20);
  #bytes: Buffer = Buffer.alloc(0);
  #nextId = 1;
  #windowBytes = INITIAL_WINDOW_BYTES;
  #initialWindowBytes = INITIAL_WINDOW_BYTES;
  #frameBytesMax = FRAME_BYTES_MAX;
  /** The settings that the server has not acknowledged yet. */
  readonly #settings: { readonly window: number; readonly frame: number }[] = [];
  pings = 0;
  /** The first error of the server, or the first one that it reports about the client. */
  failure: string | null = null;

  constructor(prng: Prng, write: (bytes: Buffer) => void) {
    this.#prng = prng;
    this.#write = write;
    this.#write(PREFACE);
    this.#changeSettings();
  }

  /** Takes one random action. */
  act(): void {
    const open = [...this.streams.values()].filter(({ isReset }) => !isReset);
    const stream = open[this.#between(0, open.length)];
    const choice = this.#between(0, 11);
    if (stream === undefined || choice < 3) this.#open();
    else if (choice < 7) this.#sendData(stream);
    else if (choice === 7) this.#grant(stream.isAnswered ? null : stream, this.#between(1, 30_000));
    else if (choice === 8) this.#grant(null, this.#between(1, 60_000));
    else if (choice === 9) this.#changeSettings();
    else if (choice === 10) this.#write(encodeFrame(FrameType.ping, 0, 0, Buffer.alloc(8)));
    else this.#reset(stream);
  }

  /** Completes all requests, and opens the windows for all responses. */
  finish(): void {
    for (const stream of this.streams.values()) {
      if (stream.isReset) continue;
      while (stream.unsentBytes >= 0) this.#sendData(stream);
      if (!stream.isAnswered) this.#grant(stream, 2 ** 24);
    }
    this.#grant(null, 2 ** 26);
  }

  /** Handles the bytes that the server has written. */
  receive(chunk: Buffer): void {
    try {
      this.#read(chunk);
    } catch (error) {
      this.failure ??= messageOf(error);
    }
  }

  #read(chunk: Buffer): void {
    this.#bytes = Buffer.concat([this.#bytes, chunk]);
    while (this.#bytes.length >= 9) {
      const length = this.#bytes.readUIntBE(0, 3);
      if (this.#bytes.length < 9 + length) return;
      if (length > this.#frameBytesMax) throw new Error(`a frame of ${length} bytes`);
      const [type = 0, flags = 0] = [this.#bytes[3], this.#bytes[4]];
      const [id, payload] = [this.#bytes.readUInt32BE(5), this.#bytes.subarray(9, 9 + length)];
      this.#bytes = this.#bytes.subarray(9 + length);
      this.#take(type, flags, id, payload);
    }
  }

  #open(): void {
    const [unsentBytes, answerBytes] = [this.#between(0, 3_000), this.#between(0, 90_000)];
    const id = this.#nextId;
    this.#nextId += 2 * this.#between(1, 3);
    const windowBytes = this.#initialWindowBytes;
    const counts = { unsentBytes, answerBytes, receivedBytes: 0, windowBytes };
    this.streams.set(id, { id, ...counts, status: null, isReset: false, isAnswered: false });
    const block = encodeHeaders([
      [':method', 'POST'],
      [':scheme', 'http'],
      [':path', `/${id}`],
      ['answer-bytes', String(answerBytes)],
      ['filler', 'x'.repeat(this.#between(0, 300))],
    ]);
    const cut = this.#between(0, block.length);
    if (this.#between(0, 1) === 0) {
      this.#write(encodeFrame(FrameType.headers, Flag.endHeaders, id, block));
      return;
    }
    const priority = Buffer.alloc(5);
    const first = Buffer.concat([Buffer.of(3), priority, block.subarray(0, cut), Buffer.alloc(3)]);
    this.#write(encodeFrame(FrameType.headers, Flag.padded | Flag.priority, id, first));
    this.#write(encodeFrame(FrameType.continuation, Flag.endHeaders, id, block.subarray(cut)));
  }

  /** Sends a random part of the request. The end of the request has a frame of its own. */
  #sendData(stream: ModelStream): void {
    const { id, unsentBytes } = stream;
    if (unsentBytes < 0) return;
    if (unsentBytes === 0) {
      stream.unsentBytes = -1;
      this.#write(encodeFrame(FrameType.data, Flag.endStream, id, Buffer.alloc(0)));
      return;
    }
    const bytes = this.#between(1, unsentBytes);
    stream.unsentBytes -= bytes;
    const padding = this.#between(0, 9);
    const part = Buffer.concat([
      Buffer.of(padding),
      Buffer.alloc(bytes, id),
      Buffer.alloc(padding),
    ]);
    this.#write(encodeFrame(FrameType.data, Flag.padded, id, part));
  }

  #grant(stream: ModelStream | null, bytes: number): void {
    if (stream === null) this.#windowBytes += bytes;
    else stream.windowBytes += bytes;
    this.#write(encodeFrame(FrameType.windowUpdate, 0, stream?.id ?? 0, uint32(bytes)));
  }

  #changeSettings(): void {
    const [window, frame] = [this.#between(0, 100_000), this.#between(16_384, 70_000)];
    this.#settings.push({ window, frame });
    const known = [
      [1, this.#between(0, 8_192)],
      [4, window],
      [5, frame],
    ] as const;
    this.#write(encodeSettings([...known, [99, 1]]));
  }

  #reset(stream: ModelStream): void {
    stream.isReset = true;
    this.#write(encodeFrame(FrameType.reset, 0, stream.id, uint32(8)));
  }

  #take(type: number, flags: number, id: number, payload: Buffer): void {
    if (type === FrameType.data) this.#takeData(id, payload);
    else if (type === FrameType.headers) this.#takeHeaders(flags, id, payload);
    else if (type === FrameType.settings && flags === Flag.ack) this.#acknowledged();
    else if (type === FrameType.ping) this.pings++;
    else if (type === FrameType.goAway) throw new Error(`goodbye: ${payload.subarray(8)}`);
    else if (type === FrameType.reset) throw new Error(`a reset of ${id}`);
  }

  #takeData(id: number, payload: Buffer): void {
    const stream = must(this.streams.get(id), 'data of a stream');
    stream.windowBytes -= payload.length;
    this.#windowBytes -= payload.length;
    if (payload.length > 0 && (stream.windowBytes < 0 || this.#windowBytes < 0)) {
      throw new Error(`more data than there is room for: ${stream.windowBytes}`);
    }
    const before = stream.receivedBytes;
    stream.receivedBytes += payload.length;
    const expected = patternOf(id, stream.receivedBytes).subarray(before);
    if (!expected.equals(payload)) throw new Error(`wrong data on ${id}, from ${before}`);
  }

  #takeHeaders(flags: number, id: number, payload: Buffer): void {
    const stream = must(this.streams.get(id), 'headers of a stream');
    const headers = this.#hpack.decode(payload);
    if (stream.isAnswered) throw new Error(`headers behind the end of ${id}`);
    stream.status ??= headers.get(':status') ?? null;
    stream.isAnswered = (flags & Flag.endStream) !== 0;
    if (!stream.isAnswered) return;
    const isWhole = stream.receivedBytes === stream.answerBytes;
    if (!isWhole || headers.get('id') !== String(id)) throw new Error(`a wrong end of ${id}`);
  }

  #acknowledged(): void {
    const { window, frame } = must(this.#settings.shift(), 'settings were sent');
    const change = window - this.#initialWindowBytes;
    this.#initialWindowBytes = window;
    this.#frameBytesMax = Math.max(frame, FRAME_BYTES_MAX);
    for (const stream of this.streams.values()) stream.windowBytes += change;
  }

  #between(low: number, high: number): number {
    return intBetween(this.#prng, low, high);
  }
}
