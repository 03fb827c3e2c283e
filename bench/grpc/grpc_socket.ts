import type { Socket } from 'node:net';
import { dial } from '../dial.ts';

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const Type = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 } as const;
const FRAME_HEADER_BYTES = 9;
const END_STREAM = 1;
const END_HEADERS = 4;
const ACK = 1;
/** The maximum, so that flow control never limits the server. */
const WINDOW_BYTES = 0x7fff0000;
/** SETTINGS_HEADER_TABLE_SIZE and SETTINGS_INITIAL_WINDOW_SIZE. */
const SETTINGS = Buffer.from([0, 1, 0, 0, 0, 0, 0, 4, 0x7f, 0xff, 0, 0]);

export interface GrpcRequest {
  /** From {@link requestHeaders}. */
  readonly headers: Buffer;
  /** With gRPC's prefix of five bytes. */
  readonly message: Buffer;
}

export interface GrpcEvents {
  opened(): void;
  /** A part of the response's messages. */
  data(payload: Buffer): void;
  /** The call has ended. */
  ended(): void;
  closed(): void;
}

/**
 * A connection for one gRPC call at a time. It implements HTTP/2 itself, because a client library
 * takes more CPU than the servers under load.
 */
export class GrpcSocket {
  readonly #socket: Socket;
  readonly #events: GrpcEvents;
  #received: Buffer = Buffer.alloc(0);
  #streamId = 1;
  /** Data since the last update of the connection's window. */
  #taken = 0;

  constructor(url: URL, events: GrpcEvents) {
    this.#events = events;
    const socket = dial(url, 'h2');
    this.#socket = socket;
    socket.on('connect', () => {
      const opening = [PREFACE, frame(Type.settings, 0, 0, SETTINGS)];
      socket.write(Buffer.concat([...opening, windowUpdate(WINDOW_BYTES)]));
      events.opened();
    });
    socket.on('data', (chunk) => this.#receive(chunk));
    // A 'close' event follows.
    socket.on('error', () => undefined);
    socket.on('close', () => events.closed());
  }

  /** @param isLast whether the client sends no further message in this call */
  call({ headers, message }: GrpcRequest, isLast = true): void {
    const id = this.#streamId;
    this.#streamId += 2;
    const head = frame(Type.headers, END_HEADERS, id, headers);
    const data = frame(Type.data, isLast ? END_STREAM : 0, id, message);
    this.#socket.write(Buffer.concat([head, data]));
  }

  close(): void {
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    this.#received = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk]);
    let at = 0;
    while (this.#received.length - at >= FRAME_HEADER_BYTES) {
      const end = at + FRAME_HEADER_BYTES + this.#received.readUIntBE(at, 3);
      if (this.#received.length < end) break;
      this.#frame(this.#received.subarray(at, end));
      at = end;
    }
    this.#received = this.#received.subarray(at);
  }

  #frame(bytes: Buffer): void {
    const [type, flags = 0] = [bytes[3], bytes[4]];
    const payload = bytes.subarray(FRAME_HEADER_BYTES);
    if (type === Type.settings && (flags & ACK) === 0) {
      this.#socket.write(frame(Type.settings, ACK, 0, Buffer.alloc(0)));
    } else if (type === Type.ping && (flags & ACK) === 0) {
      this.#socket.write(frame(Type.ping, ACK, 0, payload));
    } else if (type === Type.data) this.#data(payload);
    const isStream = type === Type.headers || type === Type.data;
    if (type === Type.reset || (isStream && (flags & END_STREAM) !== 0)) this.#events.ended();
  }

  #data(payload: Buffer): void {
    this.#taken += payload.length;
    if (this.#taken > WINDOW_BYTES / 2) {
      this.#socket.write(windowUpdate(this.#taken));
      this.#taken = 0;
    }
    this.#events.data(payload);
  }
}

/** A message with gRPC's prefix. */
export function prefixed(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** HPACK (RFC 7541) without its tables, except for `:method: POST` and `:scheme: http`. */
export function requestHeaders(path: string, authority: string): Buffer {
  const short = (text: string): Buffer => Buffer.from([text.length, ...Buffer.from(text)]);
  const named = (index: number, value: string) => Buffer.concat([Buffer.of(index), short(value)]);
  const literal = (name: string, value: string) =>
    Buffer.concat([Buffer.of(0), short(name), short(value)]);
  return Buffer.concat([
    Buffer.of(0x83, 0x86),
    named(4, path),
    named(1, authority),
    literal('content-type', 'application/grpc'),
    literal('te', 'trailers'),
  ]);
}

/** For the connection, not for a stream. */
function windowUpdate(bytes: number): Buffer {
  const increment = Buffer.alloc(4);
  increment.writeUInt32BE(bytes);
  return frame(Type.windowUpdate, 0, 0, increment);
}

function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const bytes = Buffer.alloc(FRAME_HEADER_BYTES + payload.length);
  bytes.writeUIntBE(payload.length, 0, 3);
  bytes[3] = type;
  bytes[4] = flags;
  bytes.writeUInt32BE(stream, 5);
  payload.copy(bytes, FRAME_HEADER_BYTES);
  return bytes;
}
