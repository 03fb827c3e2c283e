/**
 * Makes concurrent calls wait for a separate event, which they share.
 *
 * workerd polls its sockets only when the event loop is idle. A few clients that send their next
 * requests before their last responses have left can keep it busy, and then all other clients wait
 * for hundreds of milliseconds. A timer forces a poll. One timer for all waiting calls costs next
 * to nothing, and the requests that arrive until then form one batch. A lone call does not wait,
 * except for every sixteenth: it may be alone only because other requests have not been read.
 */
export class EventLoopYield {
  readonly #defer: (callback: () => void) => void;
  #activeCalls = 0;
  #callsSinceEvent = 0;
  #event: Promise<void> | null = null;

  /** @param defer calls back in a separate event */
  constructor(defer: (callback: () => void) => void) {
    this.#defer = defer;
  }

  /** Starts a call. Returns null if it may continue at once, or else the event to wait for. */
  begin(): Promise<void> | null {
    this.#activeCalls++;
    this.#callsSinceEvent++;
    if (this.#activeCalls === 1 && this.#callsSinceEvent < LONE_CALLS_MAX) return null;
    this.#event ??= new Promise((resolve) => {
      this.#defer(() => {
        this.#event = null;
        this.#callsSinceEvent = 0;
        resolve();
      });
    });
    return this.#event;
  }

  /** Ends a call that has begun. */
  end(): void {
    this.#activeCalls--;
  }
}

const LONE_CALLS_MAX = 16;
