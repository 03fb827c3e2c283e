import type { Socket } from 'node:net';
import { dial } from './dial.ts';
import type { Loop } from './loop.ts';
import { parseResponse } from './response.ts';

/** Limits the rate of connection attempts to a server that rejects them. */
const reconnectMs = 50;

/** One closed loop: it sends the next request when the response to the last one is complete. */
export class LoadConnection {
  readonly #url: URL;
  readonly #loop: Loop<Buffer>;
  #socket: Socket | null = null;
  #received: Buffer = Buffer.alloc(0);
  #sentMs = 0;
  #retry: NodeJS.Timeout | undefined;
  #stopped = false;

  constructor(url: URL, loop: Loop<Buffer>) {
    this.#url = url;
    this.#loop = loop;
  }

  start(): void {
    const socket = dial(this.#url);
    socket.on('connect', () => this.#send());
    socket.on('data', (chunk) => this.#receive(chunk));
    // A 'close' event follows.
    socket.on('error', () => undefined);
    socket.on('close', () => this.#lost());
    this.#received = Buffer.alloc(0);
    this.#socket = socket;
  }

  /** The request in flight counts neither as done nor as failed. */
  stop(): void {
    this.#stopped = true;
    clearTimeout(this.#retry);
    this.#socket?.destroy();
  }

  #send(): void {
    const request = this.#loop.next();
    if (request === null) return this.stop();
    this.#sentMs = performance.now();
    this.#socket?.write(request);
  }

  #receive(chunk: Buffer): void {
    this.#received = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk]);
    const response = parseResponse(this.#received);
    if (response === null || this.#stopped) return;
    const us = (performance.now() - this.#sentMs) * 1_000;
    this.#loop.answered(us, response.status < 300, this.#received.subarray(0, response.end));
    this.#received = this.#received.subarray(response.end);
    if (response.closes) return this.#reopen();
    this.#send();
  }

  /** The server has closed the connection after a complete response, which is no error. */
  #reopen(): void {
    this.#socket?.removeAllListeners('close').destroy();
    this.start();
  }

  #lost(): void {
    if (this.#stopped) return;
    this.#loop.lost();
    this.#retry = setTimeout(() => this.start(), reconnectMs);
  }
}
