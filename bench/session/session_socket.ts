import { once } from 'node:events';
import WebSocket from 'ws';
import { Action, ClientFrameWriter } from '../../src/shared/api/session/request.ts';
import { decodeServerFrame } from '../../src/shared/api/session/response.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { UNVERIFIED } from '../dial.ts';
import type { Latencies } from '../latencies.ts';

/** The counters that the sockets of a run share. */
export interface SessionTally {
  requests: number;
  errors: number;
  readonly latencies: Latencies;
}

/** One WebSocket with a constant number of pending operations. */
export class SessionSocket {
  readonly #socket: WebSocket;
  readonly #method: number;
  readonly #requests: readonly Uint8Array[];
  readonly #operations: number;
  readonly #writer = new ClientFrameWriter();
  readonly #sentMs: Float64Array;
  #next = 0;
  #receivedBytes = 0;
  #tally: SessionTally | null = null;

  constructor(url: string, method: number, requests: readonly Uint8Array[], operations: number) {
    // A zero mask takes no CPU time, because the benchmark measures the server.
    const generateMask = (mask: Buffer) => void mask.fill(0);
    this.#socket = new WebSocket(url, { perMessageDeflate: false, generateMask, ...UNVERIFIED });
    this.#method = method;
    this.#requests = requests;
    this.#operations = operations;
    this.#sentMs = new Float64Array(operations + 1);
  }

  async open(version: number): Promise<void> {
    await once(this.#socket as unknown as NodeJS.EventEmitter, 'open');
    this.#socket.on('message', (data) => this.#received(data as Buffer));
    this.#socket.on('close', () => this.#lost());
    this.#writer.hello({ version, token: null, requireLeader: false });
    for (let id = 1; id <= this.#operations; id++) this.#issue(id);
    this.#socket.send(this.#writer.take());
  }

  /** Counts responses in this tally from here on; null: does not count. */
  count(tally: SessionTally | null): void {
    this.#tally = tally;
  }

  close(): void {
    this.#tally = null;
    this.#socket.terminate();
  }

  #issue(id: number): void {
    const request = must(this.#requests[this.#next], 'a prepared request');
    this.#next = (this.#next + 1) % this.#requests.length;
    this.#sentMs[id] = performance.now();
    const operation = { id, method: this.#method, request, timeoutMs: 0, action: Action.send };
    this.#writer.operation(operation);
  }

  #received(data: Buffer): void {
    this.#receivedBytes += data.length;
    const { answers } = decodeServerFrame(data);
    if (answers.length === 0) return;
    const nowMs = performance.now();
    const tally = this.#tally;
    for (const { id, failure } of answers) {
      if (tally !== null) {
        tally.latencies.record((nowMs - (this.#sentMs[id] ?? nowMs)) * 1_000);
        if (failure === null) tally.requests++;
        else tally.errors++;
      }
      this.#issue(id);
    }
    this.#writer.received(this.#receivedBytes);
    this.#socket.send(this.#writer.take());
  }

  /** The pending operations are lost with the connection. */
  #lost(): void {
    if (this.#tally !== null) this.#tally.errors += this.#operations;
  }
}
