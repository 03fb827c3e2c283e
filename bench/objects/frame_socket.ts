import WebSocket from 'ws';
import { must } from '../../src/shared/lib/assert.ts';
import type { Tally } from '../loop.ts';

/**
 * A WebSocket on which closed loops share frames, as behind the bridge: one response answers all
 * requests of a frame, and then all of them are repeated.
 */
export class FrameSocket {
  readonly #socket: WebSocket;
  /** Responses arrive in the order of the frames. */
  readonly #sent: { readonly requests: number; readonly ms: number }[] = [];
  readonly #encode: (requests: number) => Uint8Array;
  #isClosed = false;

  /** @param frames the number of requests in each of the frames that are in flight together */
  constructor(
    url: string,
    frames: readonly number[],
    encode: (requests: number) => Uint8Array,
    tally: Tally,
  ) {
    this.#encode = encode;
    const options = { perMessageDeflate: false, generateMask: (mask: Buffer) => void mask.fill(0) };
    this.#socket = new WebSocket(url.replace(/^http/, 'ws'), options);
    this.#socket.on('open', () => {
      for (const requests of frames) this.#send(requests);
    });
    this.#socket.on('message', () => {
      const { requests, ms } = must(this.#sent.shift(), 'a frame in flight');
      tally.latencies.record((performance.now() - ms) * 1_000, requests);
      tally.requests += requests;
      if (!this.#isClosed) this.#send(requests);
    });
    // A 'close' event follows.
    this.#socket.on('error', () => undefined);
    this.#socket.on('close', () => {
      if (!this.#isClosed) tally.errors += frames.reduce((sum, requests) => sum + requests, 0);
    });
  }

  /** The frames in flight count neither as done nor as failed. */
  close(): void {
    this.#isClosed = true;
    this.#socket.terminate();
  }

  #send(requests: number): void {
    this.#sent.push({ requests, ms: performance.now() });
    this.#socket.send(this.#encode(requests));
  }
}

/** Equal parts of at most this size, or at most so many parts. */
export function divided(total: number, most: number, partsMax = Infinity): number[] {
  const count = Math.min(partsMax, Math.ceil(total / most));
  return Array.from({ length: count }, (_, i) => Math.floor((total + i) / count));
}
