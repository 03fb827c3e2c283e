import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  encodeFrame,
  encodeSettings,
  FrameType,
  PREFACE,
} from '../../../src/node/grpc/http2/http2_frame.ts';

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly id: number;
  readonly payload: Buffer;
}

/** A client that sends exactly the frames that the test specifies. */
export class RawClient {
  readonly socket: Socket;
  readonly frames: Frame[] = [];
  closed = false;
  #bytes: Buffer = Buffer.alloc(0);

  constructor(socket: Socket) {
    this.socket = socket;
    socket.on('error', () => undefined);
    socket.on('close', () => {
      this.closed = true;
    });
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
  }

  greet(): void {
    this.socket.write(Buffer.concat([PREFACE, encodeSettings([])]));
  }

  send(type: number, flags: number, id: number, payload: Uint8Array = Buffer.alloc(0)): void {
    this.socket.write(encodeFrame(type, flags, id, payload));
  }

  of(type: number): Frame[] {
    return this.frames.filter((frame) => frame.type === type);
  }

  /** The number of data bytes that have arrived on a stream. */
  dataBytes(id: number): number {
    const frames = this.of(FrameType.data).filter((frame) => frame.id === id);
    return frames.reduce((sum, { payload }) => sum + payload.length, 0);
  }

  #read(chunk: Buffer): void {
    this.#bytes = Buffer.concat([this.#bytes, chunk]);
    while (this.#bytes.length >= 9) {
      const end = 9 + this.#bytes.readUIntBE(0, 3);
      if (this.#bytes.length < end) return;
      const [type = 0, flags = 0] = [this.#bytes[3], this.#bytes[4]];
      const id = this.#bytes.readUInt32BE(5);
      this.frames.push({ type, flags, id, payload: this.#bytes.subarray(9, end) });
      this.#bytes = this.#bytes.subarray(end);
    }
  }
}

export async function until(what: string, condition: () => boolean): Promise<void> {
  for (let i = 0; !condition(); i++) {
    if (i > 300) throw new Error(`not within 3 s: ${what}`);
    await sleep(10);
  }
}
