import { deadlineExceeded } from '../error.ts';
import { type Limits, nowMs, sleep } from '../limits.ts';
import { Calls } from '../transport/calls.ts';

/** A write that took longer has met a stall, which says little about the next one. */
const RESERVE_MS_MAX = 1_000;

/** Paces the attempts of one operation that reads, and then writes if nothing has changed. */
export class Attempts {
  readonly #limits: Limits;
  readonly #closed: AbortSignal;
  #conflicts = 0;
  /** The time that the next write may need. The first write begins however little is left. */
  #reserveMs = 0;

  constructor(calls: Calls, limits: Limits) {
    this.#limits = limits;
    this.#closed = calls.closed;
  }

  /**
   * Sends the write of an attempt, unless the timeout would cut it and leave its outcome unknown.
   * @throws EtcdError with the outcome `none` in that case
   */
  async write<T>(send: () => Promise<T>): Promise<T> {
    this.#requireTime(0);
    const sentMs = nowMs();
    const response = await send();
    this.#reserveMs = Math.min(RESERVE_MS_MAX, 2 * (nowMs() - sentMs));
    return response;
  }

  /**
   * Waits after a conflict, and longer after each one.
   * @throws EtcdError with the outcome `none` if no further write fits, or the reason of a signal
   */
  async pause(): Promise<void> {
    const pauseMs = Calls.pauseMs(++this.#conflicts);
    this.#requireTime(pauseMs);
    await sleep(pauseMs, this.#limits.signal, this.#closed);
  }

  #requireTime(afterMs: number): void {
    if (nowMs() + afterMs + this.#reserveMs >= this.#limits.deadlineMs) {
      throw deadlineExceeded('none');
    }
  }
}
