import type { Clock } from '../client/index.ts';

interface Timer {
  readonly atMs: number;
  readonly callback: () => void;
}

/** Fake timers of a test replace these globals, but the cluster needs the real ones. */
const real = { nowMs: performance.now.bind(performance), setTimeout, clearTimeout, setImmediate };

const { timeOrigin } = performance;
const wallMs = () => Math.ceil(timeOrigin + real.nowMs());

/**
 * The real time for catching up. Callers that never pause can make a move slower than real time.
 */
const CATCH_UP_MS_MAX = 1_000;

/** The longest delay of a real timer. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * How late a timer may be while the time is moved. Most timers set themselves again, so this saves
 * most of the steps. It must be well below the shortest election timeout, less a heartbeat.
 */
const LATE_MS_MAX = 400;

/**
 * How many events may run for each one that waits, before the time moves on. Only callers that
 * never pause cause so many. Heartbeats need a few, and must not be late.
 */
const EVENTS_PER_WAITING_MAX = 20;

/**
 * The time and the event loop of a cluster: real time plus an offset. All timers and messages of
 * the cluster are events here, each with the microtasks that follow it, as on the platform. So
 * the loop knows when nothing more can happen at the current time, and only then moves the time on,
 * unless a client calls without a pause.
 */
export class ClusterClock implements Clock {
  /** A lone member, which needs no heartbeats, tolerates more. */
  lateMsMax = LATE_MS_MAX;
  #offsetMs = Math.floor(performance.timeOrigin);
  /** The time while it stands still, because {@link advance} moves it. */
  #stillMs: number | null = null;
  /** In the order of their time. */
  readonly #timers: Timer[] = [];
  /** Events that have not run yet, and computations outside of the event loop. */
  #pending = 0;
  /** The number of events that have run. */
  #events = 0;
  #wake: { readonly atMs: number; readonly timer: NodeJS.Timeout } | null = null;
  /** The requests that keep the process running. */
  #holds = 0;
  #moving: Promise<void> = Promise.resolve();
  #isClosed = false;

  nowMs(): number {
    // Whole numbers, because a rounding error could take the time back.
    return this.#stillMs ?? Math.floor(real.nowMs()) + this.#offsetMs;
  }

  after(ms: number, callback: () => void): () => void {
    if (!(ms > 0)) return this.#soon(callback);
    // A timer that is due has left the list, and can still be canceled until its event runs.
    let isCanceled = false;
    const timer = { atMs: this.nowMs() + Math.ceil(ms), callback: () => isCanceled || callback() };
    let at = this.#timers.length;
    while (at > 0 && (this.#timers[at - 1] as Timer).atMs > timer.atMs) at--;
    this.#timers.splice(at, 0, timer);
    if (at === 0) this.#setWake();
    return () => {
      isCanceled = true;
      const found = this.#timers.indexOf(timer);
      if (found >= 0) this.#timers.splice(found, 1);
    };
  }

  /** Runs the callback as an event of its own, as soon as possible. */
  post(callback: () => void): void {
    if (this.#isClosed) return;
    this.#pending++;
    real.setImmediate(() => {
      this.#pending--;
      this.#events++;
      if (!this.#isClosed) callback();
    });
  }

  /** Time does not move on before this work is done, which runs outside of the event loop. */
  async during<T>(work: Promise<T>): Promise<T> {
    this.#pending++;
    try {
      return await work;
    } finally {
      this.#pending--;
    }
  }

  /**
   * Moves the time forward. All timers that are due in between run in order, each after everything
   * that the earlier ones have caused.
   */
  advance(ms: number): Promise<void> {
    if (!(ms >= 0)) throw new RangeError(`cannot advance by ${ms} ms: time only moves forward`);
    return this.#move(
      () => this.nowMs() + Math.ceil(ms),
      () => false,
    );
  }

  /** Moves the time from timer to timer until the work is done, or for this time. */
  async hurry<T>(work: Promise<T>, msMax: number): Promise<T> {
    let isDone = false;
    const done = (): void => {
      isDone = true;
    };
    work.then(done, done);
    await this.#move(
      () => this.nowMs() + msMax,
      () => isDone,
    );
    return work;
  }

  /**
   * Makes up for the real time during which the clock has stood still. It moves from timer to
   * timer, because one long jump would end leases and start an election.
   */
  catchUp(): Promise<void> {
    const startMs = wallMs();
    if (this.nowMs() >= startMs) return Promise.resolve();
    const isLate = () => wallMs() > startMs + CATCH_UP_MS_MAX;
    return this.#move(() => startMs, isLate, wallMs);
  }

  /** Keeps the process running, for a request of a client. @returns a function that ends this */
  hold(): () => void {
    if (++this.#holds === 1) this.#wake?.timer.ref();
    let isOver = false;
    return () => {
      if (isOver) return;
      isOver = true;
      if (--this.#holds === 0) this.#wake?.timer.unref();
    };
  }

  /** Stops all timers for good. */
  close(): void {
    this.#isClosed = true;
    this.#timers.length = 0;
    this.#setWake();
  }

  #soon(callback: () => void): () => void {
    let isCanceled = false;
    this.post(() => isCanceled || callback());
    return () => {
      isCanceled = true;
    };
  }

  /** @param least the earliest time at which a move that runs to its end leaves the clock */
  #move(until: () => number, isDone: () => boolean, least = () => 0): Promise<void> {
    const moved = this.#moving.then(async () => {
      this.#stillMs = this.nowMs();
      const untilMs = until();
      for (;;) {
        await this.#settled();
        const [next] = this.#timers;
        if (isDone() || next === undefined || next.atMs > untilMs) break;
        if (next.atMs > this.#stillMs)
          this.#stillMs = Math.min(untilMs, next.atMs + this.lateMsMax);
        this.#timers.shift();
        this.post(next.callback);
      }
      const realMs = Math.floor(real.nowMs());
      if (!isDone()) this.#stillMs = Math.max(this.#stillMs, untilMs, least());
      this.#offsetMs = this.#stillMs - realMs;
      this.#stillMs = null;
      // The real timer was set by the old offset.
      this.#clearWake();
      this.#setWake();
    });
    this.#moving = moved;
    return moved;
  }

  /** Resolves when nothing more can happen at this time, or when too much has. */
  async #settled(): Promise<void> {
    const before = this.#events;
    let waiting = this.#pending;
    do {
      await new Promise((resolve) => real.setImmediate(resolve));
      // One event may begin a burst of others.
      waiting = Math.max(waiting, this.#pending);
    } while (this.#pending > 0 && this.#events - before < EVENTS_PER_WAITING_MAX * (waiting + 5));
  }

  #runDue(): void {
    const nowMs = this.nowMs();
    while (this.#timers[0] !== undefined && this.#timers[0].atMs <= nowMs) {
      const { callback } = this.#timers.shift() as Timer;
      this.post(callback);
    }
  }

  #clearWake(): void {
    if (this.#wake !== null) real.clearTimeout(this.#wake.timer);
    this.#wake = null;
  }

  /** Sets the real timer for the next of ours. */
  #setWake(): void {
    const atMs = this.#timers[0]?.atMs ?? Infinity;
    if (this.#stillMs !== null) return;
    // A wake that comes too early does no harm, and is cheaper than a new timer.
    if (this.#wake !== null && this.#wake.atMs <= atMs && atMs !== Infinity) return;
    this.#clearWake();
    if (atMs === Infinity) return;
    const delayMs = Math.min(TIMER_MS_MAX, Math.max(0, atMs - this.nowMs()));
    const timer = real.setTimeout(() => {
      this.#wake = null;
      if (this.#stillMs !== null) return;
      this.#runDue();
      this.#setWake();
    }, delayMs);
    if (this.#holds === 0) timer.unref();
    this.#wake = { atMs, timer };
  }
}
