/** The longest delay of a timer. A longer one would fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** A clock with its timers. */
export interface Clock {
  /** Milliseconds, never going back. */
  nowMs(): number;
  /** Calls back after this time. @returns a function that cancels it */
  after(ms: number, callback: () => void): () => void;
}

/** The clock of the platform. */
export const platformClock: Clock = {
  nowMs: () => performance.now(),
  after(ms, callback) {
    const atMs = performance.now() + ms;
    let timer: ReturnType<typeof setTimeout>;
    const wait = (leftMs: number): void => {
      timer = setTimeout(look, Math.min(Math.ceil(leftMs), TIMER_MS_MAX));
    };
    // Timers may fire early.
    const look = (): void => {
      const leftMs = atMs - performance.now();
      if (leftMs > 0) wait(leftMs);
      else callback();
    };
    // Node prints a warning for a negative delay.
    wait(Math.max(0, ms));
    return () => clearTimeout(timer);
  },
};
