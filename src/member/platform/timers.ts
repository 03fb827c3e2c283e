import type { ActiveTime } from './active_time.ts';

/** The timers of one member. At most one alarm is set; one that fires early is harmless. */
export class Timers {
  readonly #nowMs: () => number;
  readonly #active: Pick<ActiveTime, 'begin' | 'end'>;
  /** When each pending timer is due. */
  readonly #dueMs = new Map<ReturnType<typeof setTimeout>, number>();
  /** When the timer that ran last was due. It also holds the promises that it resolves. */
  #ranMs = Number.NEGATIVE_INFINITY;
  #armedAtMs: number | null = null;
  #handle: ReturnType<typeof setTimeout> | null = null;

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
    const replaced = this.#handle;
    this.#armedAtMs = atMs;
    this.#handle = this.#start(
      () => {
        this.#handle = null;
        this.#armedAtMs = null;
        callback();
      },
      Math.max(0, atMs - this.#nowMs()),
    );
    if (replaced !== null) this.#cancel(replaced);
  }

  /** See `trustedNowMs` in environment.ts. */
  trustedNowMs(): number | null {
    const nowMs = this.#nowMs();
    for (const dueMs of this.#dueMs.values()) if (dueMs <= nowMs) return null;
    return nowMs > this.#ranMs ? nowMs : null;
  }

  after(callback: () => void, ms: number): void {
    this.#start(callback, ms);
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

  #start(callback: () => void, ms: number): ReturnType<typeof setTimeout> {
    this.#active.begin();
    const dueMs = this.#nowMs() + ms;
    const handle = setTimeout(() => {
      this.#dueMs.delete(handle);
      this.#ranMs = dueMs;
      try {
        callback();
      } finally {
        // After the callback, which may have set the next timer.
        this.#active.end();
      }
    }, ms);
    this.#dueMs.set(handle, dueMs);
    return handle;
  }

  #disarm(): void {
    if (this.#handle !== null) this.#cancel(this.#handle);
    this.#handle = null;
    this.#armedAtMs = null;
  }

  #cancel(handle: ReturnType<typeof setTimeout>): void {
    clearTimeout(handle);
    this.#dueMs.delete(handle);
    this.#active.end();
  }
}
