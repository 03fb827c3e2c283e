/**
 * Several requests of a Worker may share a client. The platform can end each of them at any time:
 * its timers stop, its promises never settle, and no `finally` runs. So no call relies on a promise
 * of another call, and none touches another call's timers or signals.
 */
import { mayWakeOthers } from '../shared/lib/cross_request.ts';
import { type Limits, nowMs, within } from './limits.ts';

/** How often a caller looks at the work of another one. A password's hash takes tens of ms. */
const POLL_MS = 10;
/** The pause grows with the crowd, so that the looks stay few. */
const POLL_MS_PER_CALLER = 0.1;
/** The request that does the work shows at this interval that it is alive. */
const HEARTBEAT_MS = 50;
/** After so long without a heartbeat, another caller begins the work again. */
const TAKEOVER_MS = 300;

/** An event whose listeners run in their own requests, whichever request emits it. */
export class Broadcast {
  readonly #listeners = new Set<() => void>();
  #emitted = 0;

  emit(): void {
    this.#emitted++;
    for (const wake of this.#listeners) wake();
    this.#listeners.clear();
  }

  /**
   * @param pollMs how late the listener may run where no request can wake another
   * @returns a function that removes the listener
   */
  once(listener: () => void, pollMs: number): () => void {
    if (mayWakeOthers()) {
      let wake = (): void => {};
      void new Promise<void>((resolve) => {
        wake = resolve;
      }).then(listener);
      this.#listeners.add(wake);
      return () => this.#listeners.delete(wake);
    }
    const emitted = this.#emitted;
    const timer = setInterval(() => {
      if (this.#emitted === emitted) return;
      clearInterval(timer);
      listener();
    }, pollMs);
    return () => clearInterval(timer);
  }
}

interface Run<T> {
  callers: number;
  heartbeatMs: number;
  outcome: { readonly value: T } | { readonly error: unknown } | null;
  readonly settled: Broadcast;
  /** The last caller has stopped waiting. */
  readonly abandoned: Broadcast;
}

type Work<T> = (signal: AbortSignal) => Promise<T>;

/**
 * Work that concurrent callers share. Each caller waits within its own limits. When the last one
 * stops waiting, the work is aborted. If the request that has begun it ends, another caller begins
 * it again, so the work must be safe to repeat.
 */
export class Shared<T> {
  #run: Run<T> | null = null;

  /** Whether any caller is waiting. */
  get busy(): boolean {
    return this.#run !== null;
  }

  async join(work: Work<T>, limits: Limits): Promise<T> {
    for (;;) {
      const isFirst = this.#run === null;
      const run = this.#run ?? newRun<T>();
      this.#run = run;
      run.callers++;
      try {
        await (isFirst ? within(this.#perform(run, work), limits) : follow(run, limits));
      } finally {
        if (--run.callers === 0) {
          this.#drop(run);
          run.abandoned.emit();
        }
      }
      const { outcome } = run;
      if (outcome === null) this.#drop(run);
      else if ('value' in outcome) return outcome.value;
      else throw outcome.error;
    }
  }

  async #perform(run: Run<T>, work: Work<T>): Promise<void> {
    const aborting = new AbortController();
    const timer = setInterval(() => {
      run.heartbeatMs = nowMs();
    }, HEARTBEAT_MS);
    const end = (): void => {
      clearInterval(timer);
      aborting.abort();
    };
    const stopListening = run.abandoned.once(end, HEARTBEAT_MS);
    try {
      run.outcome = { value: await work(aborting.signal) };
    } catch (error) {
      run.outcome = { error };
    }
    stopListening();
    end();
    this.#drop(run);
    run.settled.emit();
  }

  #drop(run: Run<T>): void {
    if (this.#run === run) this.#run = null;
  }
}

function newRun<T>(): Run<T> {
  const events = { settled: new Broadcast(), abandoned: new Broadcast() };
  return { callers: 0, heartbeatMs: nowMs(), outcome: null, ...events };
}

/** Waits until the run has an outcome, or has lost its request. @throws when the limits end */
function follow(run: Run<unknown>, limits: Limits): Promise<void> {
  const pollMs = POLL_MS + POLL_MS_PER_CALLER * run.callers;
  let stop = (): void => {};
  const over = new Promise<void>((resolve) => {
    let lateMs: number | null = null;
    // The event does not wake a Durable Object in `blockConcurrencyWhile`, but its own timer does.
    const timer = setInterval(() => {
      // After a pause of the isolate a heartbeat may be due, so it must stay late for a poll.
      if (run.outcome || run.heartbeatMs === lateMs) resolve();
      else if (nowMs() >= run.heartbeatMs + TAKEOVER_MS) lateMs = run.heartbeatMs;
    }, pollMs);
    const stopListening = run.settled.once(resolve, pollMs);
    stop = () => {
      clearInterval(timer);
      stopListening();
    };
  });
  return within(over, limits).finally(stop);
}
