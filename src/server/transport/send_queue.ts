import { limits } from '../../shared/config.ts';
import { inBackground } from '../../shared/lib/background.ts';
import type { Message } from '../raft/message.ts';

/**
 * The queue of messages to one peer. While the allowed number of requests is in flight, further
 * messages gather and leave together. When the queue is full, the oldest are lost, and the core
 * sends them again.
 */
export class SendQueue {
  readonly #post: (messages: readonly Message[]) => Promise<void>;
  readonly #inFlightMax: number;
  readonly #queueMax: number;
  #queue: Message[] = [];
  #inFlight = 0;

  constructor(
    post: (messages: readonly Message[]) => Promise<void>,
    inFlightMax: number,
    queueMax: number,
  ) {
    this.#post = post;
    this.#inFlightMax = inFlightMax;
    this.#queueMax = queueMax;
  }

  /** Whether a request is in flight. */
  get isBusy(): boolean {
    return this.#inFlight > 0;
  }

  send(messages: readonly Message[]): void {
    this.#queue.push(...messages);
    // The newest appends and heartbeats matter most.
    if (this.#queue.length > this.#queueMax)
      this.#queue.splice(0, this.#queue.length - this.#queueMax);
    this.#pump();
  }

  #pump(): void {
    if (this.#queue.length === 0 || this.#inFlight >= this.#inFlightMax) return;
    const messages = this.#queue.splice(0, countWithin(this.#queue, limits.peerFrameBytesMax));
    this.#inFlight++;
    inBackground(
      this.#post(messages).finally(() => {
        this.#inFlight--;
        this.#pump();
      }),
    );
  }
}

/** How many messages from the front fit in this many bytes, but at least one. */
function countWithin(messages: readonly Message[], bytesMax: number): number {
  let bytes = 0;
  const over = messages.findIndex((message, at) => {
    bytes += bytesOf(message);
    return at > 0 && bytes > bytesMax;
  });
  return over < 0 ? messages.length : over;
}

/** The approximate size of a message: only client data can be large. */
function bytesOf(message: Message): number {
  if (message.type === 'append') return sum(message.entries.map(({ data }) => data.length));
  return message.type === 'propose' ? sum(message.proposals.map(({ length }) => length)) : 0;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
