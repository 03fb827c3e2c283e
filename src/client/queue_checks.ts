import { nowMs } from './limits.ts';

/** The checks of one queue in a second. Those of a crowd would take the time for its handovers. */
const CHECKS_MAX = 20;

/** Counts how often contenders read the head of a queue. No request waits for another one here. */
class QueueChecks {
  #second = 0;
  readonly #counts = new Map<string, number>();

  /** @returns false if the contender must try later */
  begin(queue: string): boolean {
    const second = Math.floor(nowMs() / 1_000);
    if (second !== this.#second) this.#counts.clear();
    this.#second = second;
    const count = this.#counts.get(queue) ?? 0;
    this.#counts.set(queue, count + 1);
    return count < CHECKS_MAX;
  }

  /** Data blocks the queue, and the other contenders must learn that too. */
  blocked(queue: string): void {
    this.#counts.delete(queue);
  }
}

/** Of the whole isolate, because each request of a Worker has a client of its own. */
export const queueChecks = new QueueChecks();
