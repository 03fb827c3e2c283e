import type { ActiveTime } from './active_time.ts';

/** Calls back after that time. @returns the function that cancels the timer */
export type Schedule = (callback: () => void, ms: number) => () => void;

/**
 * All timers of one object. The platform's clock does not pass a pending timer, so only the owner
 * of all timers can tell whether a reading is current. test/tidy.test.ts finds any other timer.
 * At most one alarm is set; one that fires early is harmless.
 */
export class Timers {
  readonly #nowMs: () => number;
  readonly #active: Pick<ActiveTime, 'begin' | 'end'>;
  /** When each pending timer is due. */
  readonly #dueMs = new Map<ReturnType<typeof setTimeout>, number>();
  /** No pending timer is due before this time. */
  #earliestMs = Number.POSITIVE_INFINITY;
  /** When the timer that ran last was due. It also holds the promises that it resolves. */
  #ranMs = Number.NEGATIVE_INFINITY;
  #armedAtMs: number | null = null;
  #cancelAlarm: (() => void) | null = null;

  /** @param active counts the time while a timer is pending */
  constructor(nowMs: () => number, active: Pick<ActiveTime, 'begin' | 'end'>) {
    this.#nowMs = nowMs;
    this.#active = active;
  }

  /**
   * Sets the alarm to call back at this time or earlier; null clears it. An alarm that is already
   * set for an earlier time stays: the callback sets the next one, and a new timer in every turn
   * would cost more than a needless tick.
   */
  set(atMs: number | null, callback: () => void): void {
    if (atMs === null) return this.#disarm();
    if (this.#armedAtMs !== null && this.#armedAtMs <= atMs) return;
    const cancelReplaced = this.#cancelAlarm;
    this.#armedAtMs = atMs;
    this.#cancelAlarm = this.#start(
      () => {
        this.#cancelAlarm = null;
        this.#armedAtMs = null;
        callback();
      },
      Math.max(0, atMs - this.#nowMs()),
    );
    cancelReplaced?.();
  }

  /** See `trustedNowMs` in environment.ts. */
  trustedNowMs(): number | null {
    const nowMs = this.#nowMs();
    if (nowMs >= this.#earliestMs) {
      this.#earliestMs = Number.POSITIVE_INFINITY;
      for (const dueMs of this.#dueMs.values())
        this.#earliestMs = Math.min(this.#earliestMs, dueMs);
    }
    return nowMs > this.#ranMs && nowMs < this.#earliestMs ? nowMs : null;
  }

  /** Unlike the other timers, this one does not count as active time. */
  readonly schedule: Schedule = (callback, wantedMs) => {
    // The platform would change any other delay, and hold the clock at a time that is not known.
    const ms = Math.max(0, Math.ceil(wantedMs));
    const dueMs = this.#nowMs() + ms;
    const handle = setTimeout(() => {
      this.#dueMs.delete(handle);
      this.#ranMs = dueMsMax;
      callback();
    }, ms);
    // A local runtime's clock advances while code runs, so the timer may count from a later time.
    const dueMsMax = this.#nowMs() + ms;
    this.#dueMs.set(handle, dueMs);
    this.#earliestMs = Math.min(this.#earliestMs, dueMs);
    return () => {
      clearTimeout(handle);
      this.#dueMs.delete(handle);
    };
  };

  /** Like `AbortSignal.timeout`, which is a timer too. */
  timeoutSignal(ms: number): AbortSignal {
    const late = new AbortController();
    this.schedule(() => late.abort(new Error(`no response within ${ms} ms`)), ms);
    return late.signal;
  }

  /** @returns a function that cancels the timer, unless it has run */
  after(callback: () => void, ms: number): () => void {
    return this.#start(callback, ms);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#start(resolve, ms));
  }

  /**
   * Calls back in a macrotask, after everything that arrives in the same turn of the event loop.
   */
  defer(callback: () => void): void {
    this.#start(callback, 0);
  }

  #start(callback: () => void, ms: number): () => void {
    this.#active.begin();
    let isPending = true;
    const cancel = this.schedule(() => {
      isPending = false;
      try {
        callback();
      } finally {
        // After the callback, which may have set the next timer.
        this.#active.end();
      }
    }, ms);
    return () => {
      if (!isPending) return;
      isPending = false;
      cancel();
      this.#active.end();
    };
  }

  #disarm(): void {
    this.#cancelAlarm?.();
    this.#cancelAlarm = null;
    this.#armedAtMs = null;
  }
}
