import type { WorkerModule } from '../../src/testing/platform/worker_module.ts';
import type { Release } from '../support/testing/site.ts';

// biome-ignore lint/suspicious/noExplicitAny: the pool only passes the globals on
type Globals = Record<string, any>;

interface Copy {
  globals: Globals;
  readonly module: WorkerModule;
}

/**
 * Copies of a Worker's code, which the isolates of one run after the other use. V8 cannot optimize
 * code whose classes are new in each isolate. The Worker has no mutable state at module level, so
 * a copy needs only the globals of its next isolate.
 */
export class IsolatePool {
  readonly #code: string;
  readonly #copies: Copy[] = [];

  /** @param code defines `loadWorker` */
  constructor(code: string) {
    this.#code = code;
  }

  /** The Worker for one run. The earlier runs must have ended. */
  next(): Release {
    let count = 0;
    return (globals) => {
      const copy = this.#copies[count++] ?? this.#add(globals);
      copy.globals = globals;
      return copy.module;
    };
  }

  #add(first: Globals): Copy {
    // Equal texts would share what V8 has learnt about them.
    const load: Release = new Function(`${this.#code};return loadWorker//${this.#copies.length}`)();
    const current = { globals: first };
    const forwarded = (name: string) =>
      new Proxy(first[name], {
        apply: (_, __, values) => current.globals[name](...values),
        construct: (_, values) => new current.globals[name](...values),
        get: (_, key) => current.globals[name][key],
      });
    const own = Object.keys(first).filter((name) => !CONSTANT.includes(name));
    const module = load({
      ...first,
      ...Object.fromEntries(own.map((name) => [name, forwarded(name)])),
    });
    const copy = Object.assign(current, { module });
    this.#copies.push(copy);
    return copy;
  }
}

/** The globals that are the same in all isolates. */
const CONSTANT = ['Request', 'Response', 'FixedLengthStream'];
