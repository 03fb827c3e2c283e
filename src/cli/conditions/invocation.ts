import { type Plan, platformLimits } from '../../shared/config/platform.ts';

/** One request to the Worker, or the newest event of an object, to which its calls belong. */
export class Invocation {
  readonly #plan: Plan | null;
  readonly #depth: number;
  #subrequests = 0;
  #connections: { free: number; readonly queue: (() => void)[] };

  /** @param openCallsMax 0: any number */
  constructor(plan: Plan | null, depth = 1, openCallsMax = 0) {
    this.#plan = plan;
    this.#connections = { free: openCallsMax || Infinity, queue: [] };
    this.#depth = depth;
  }

  /** A call through a service binding, which has subrequests of its own but no connections. */
  bound(): Invocation {
    const invocation = new Invocation(this.#plan, this.#depth);
    invocation.#connections = this.#connections;
    return invocation;
  }

  /** Makes a call as soon as few enough others wait for their replies. */
  async open<R>(call: () => Promise<R>): Promise<R> {
    if (this.#connections.free > 0) this.#connections.free--;
    else await new Promise<void>((resolve) => this.#connections.queue.push(resolve));
    try {
      return await call();
    } finally {
      const next = this.#connections.queue.shift();
      if (next) next();
      else this.#connections.free++;
    }
  }

  /** Counts a call. @returns its depth @throws Error as the platform does */
  call(): number {
    const depth = this.#depth + 1;
    if (this.#plan === null) return depth;
    if (depth > platformLimits.depthMax) {
      throw refused(
        'Subrequest depth limit exceeded. This request recursed through Workers too many times.',
      );
    }
    if (++this.#subrequests > platformLimits.subrequestsMax[this.#plan]) {
      throw refused('Too many subrequests.');
    }
    return depth;
  }
}

/** What the line in the log begins with, because the caller may hide the error. */
export const REFUSAL = 'the platform refuses a call:';

export function refused(message: string): Error {
  console.warn(`${REFUSAL} ${message}`);
  return new Error(message);
}

/** Node's `AsyncLocalStorage`. */
export interface Scope<T> {
  run<R>(store: T, work: () => R): R;
  getStore(): T | undefined;
}

interface Runtime {
  readonly process?: {
    getBuiltinModule?(name: string): { AsyncLocalStorage?: new <T>() => Scope<T> } | undefined;
  };
}

/** Null in a Worker without Node's modules, whose build an import would break. */
export function createScope<T>(): Scope<T> | null {
  const hooks = (globalThis as Runtime).process?.getBuiltinModule?.('node:async_hooks');
  return hooks?.AsyncLocalStorage ? new hooks.AsyncLocalStorage<T>() : null;
}
