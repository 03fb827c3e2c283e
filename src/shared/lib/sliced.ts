/** Work that yields where it wants to continue in a later event. Its caller owns the timers. */
export type Sliced<T> = Generator<void, T, void>;

/** Runs the work without a pause. */
export function runWhole<T>(work: Sliced<T>, beforeSlice?: () => void): T {
  for (;;) {
    beforeSlice?.();
    const step = work.next();
    if (step.done) return step.value;
  }
}

/** Passes the result of work on. Work that took a single slice costs no promise. */
export function whenDone<T, U>(
  result: T | Promise<T>,
  next: (value: T) => U | Promise<U>,
): U | Promise<U> {
  return result instanceof Promise ? result.then(next) : next(result);
}
