import { nowMs } from './limits.ts';

/** Between two checks of a queue that moves, because many checks would delay its handovers. */
const CHECK_PAUSE_MS = 50;
/** A crowd checks far more often, so after this time the next contender is a new case. */
const FORGET_MS = 2_000;

/** The fake timers of a test set the clock back, which must not stop the checks. */
const ageOf = (atMs: number): number => Math.abs(nowMs() - atMs);

/** The queues whose head had only contenders at a check. No request waits for another here. */
class QueueChecks {
  /** The time of the last check, the oldest first. */
  readonly #checkedMs = new Map<string, number>();

  /** @returns false if the contender must try later */
  begin(queue: string): boolean {
    const ageMs = ageOf(this.#checkedMs.get(queue) ?? -Infinity);
    if (ageMs < CHECK_PAUSE_MS) return false;
    if (ageMs < FORGET_MS) this.moves(queue);
    return true;
  }

  moves(queue: string): void {
    this.#checkedMs.delete(queue);
    this.#checkedMs.set(queue, nowMs());
    for (const [each, checkedMs] of this.#checkedMs) {
      if (ageOf(checkedMs) < FORGET_MS) break;
      this.#checkedMs.delete(each);
    }
  }

  /** Data blocks the queue, and the other contenders must learn that too. */
  blocked(queue: string): void {
    this.#checkedMs.delete(queue);
  }
}

/** Of the whole isolate, because each request of a Worker has a client of its own. */
export const queueChecks = new QueueChecks();
