import { type Clock, platformClock } from './clock.ts';
import { deadlineExceeded, type Outcome } from './error.ts';

/** The limits of an operation, including everything that it does inside. */
export interface Limits {
  /** Aborts the operation for its caller. */
  readonly signal?: AbortSignal | null | undefined;
  /** By the clock of {@link nowMs}. */
  readonly deadlineMs: number;
}

/** Milliseconds of the platform's clock. */
export const { nowMs } = platformClock;

const CALLBACKS = Symbol('callbacks');

/** A signal with its callbacks. */
interface Listened extends AbortSignal {
  [CALLBACKS]?: Set<() => void>;
}

/**
 * Calls back with the reason of the signal, at once if the signal has fired. All callbacks of a
 * signal share one listener, because Node warns of a leak beyond ten.
 * @returns a function that removes the callback
 */
export function onAbort(
  signal: Listened | null | undefined,
  callback: (reason: unknown) => void,
): () => void {
  if (!signal) return () => {};
  const call = (): void => callback(signal.reason);
  if (signal.aborted) {
    call();
    return () => {};
  }
  let callbacks = signal[CALLBACKS];
  if (callbacks === undefined) {
    const all = new Set<() => void>();
    signal[CALLBACKS] = all;
    signal.addEventListener('abort', () => {
      for (const each of all) each();
    });
    callbacks = all;
  }
  const waiting = callbacks.add(call);
  return () => waiting.delete(call);
}

/**
 * Calls back once: at the deadline, or with the reason of the first signal that fires before.
 * @returns a function that removes the callbacks
 */
export function waitFor(
  atMs: number,
  onTime: () => void,
  signals: readonly (AbortSignal | null | undefined)[],
  onSignal: (reason: unknown) => void,
  clock = platformClock,
): () => void {
  let isOver = false;
  let undo: (() => void)[] = [];
  const end = (): void => {
    isOver = true;
    for (const each of undo) each();
  };
  const late = (): void => {
    end();
    onTime();
  };
  const abort = (reason: unknown): void => {
    if (isOver) return;
    end();
    onSignal(reason);
  };
  undo = signals.map((signal) => onAbort(signal, abort));
  const leftMs = atMs - clock.nowMs();
  if (isOver) end();
  else if (leftMs <= 0) late();
  else if (leftMs !== Infinity) undo.push(clock.after(leftMs, late));
  return end;
}

/** Waits for this long. @throws the reason of a signal that fires before */
export function sleep(
  ms: number,
  ...signals: readonly (AbortSignal | null | undefined)[]
): Promise<void> {
  return sleepBy(platformClock, ms, ...signals);
}

/** As {@link sleep}, by another clock. */
export function sleepBy(
  clock: Clock,
  ms: number,
  ...signals: readonly (AbortSignal | null | undefined)[]
): Promise<void> {
  return new Promise((resolve, reject) => {
    waitFor(clock.nowMs() + ms, resolve, signals, reject, clock);
  });
}

/** The result of work that has no side effects yet. @throws when the limits end first */
export function within<T>(
  work: Promise<T>,
  { signal, deadlineMs }: Limits,
  outcome: Outcome = 'none',
): Promise<T> {
  return new Promise((resolve, reject) => {
    const late = (): void => reject(deadlineExceeded(outcome));
    const done = waitFor(deadlineMs, late, [signal], reject);
    work.then(resolve, reject).finally(done);
  });
}

/**
 * A signal that fires with the first of several signals, at a deadline, or when its owner aborts
 * it.
 */
export class HangUp {
  readonly #controller = new AbortController();
  /** Removes the timer and the listeners. */
  readonly done: () => void;

  constructor(deadlineMs: number, ...signals: readonly (AbortSignal | null | undefined)[]) {
    const abort = (reason: unknown): void => this.#controller.abort(reason);
    this.done = waitFor(deadlineMs, () => abort(deadlineExceeded()), signals, abort);
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  abort(reason?: unknown): void {
    this.done();
    this.#controller.abort(reason);
  }
}
