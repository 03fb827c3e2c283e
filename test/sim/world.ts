import { EtcdError } from '../../src/shared/api/errors/error.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { Coverage } from './coverage.ts';
import { EventQueue } from './event_queue.ts';
import { lullMs, type Plan, type Profile, planOf } from './plan.ts';
import { exponential } from './random.ts';
import { isInjected } from './signals.ts';
import { type Detail, Trace } from './trace.ts';
import { holds, Violation } from './violation.ts';

/** Far more events than the busiest run needs. */
const EVENTS_MAX = 1_000_000;

export interface RunOptions {
  readonly seed: number;
  /** The number of members; null: the seed decides. */
  readonly size: number | null;
  /** Receives every line of the trace; null for speed. */
  readonly print: ((line: string) => void) | null;
  /** The profile of the run; null: the seed decides. */
  readonly profile: Profile | null;
}

/** Code under test with pending promises. Their continuations run before the next event. */
interface Continuing {
  /** Runs the work that continuations have requested. @returns whether there was any */
  continues(): boolean;
}

/** Simulated time, the only source of randomness, and the trace. Independent of members. */
export class World {
  readonly plan: Plan;
  readonly prng: Prng;
  readonly trace: Trace;
  readonly coverage = new Coverage();
  readonly #queue = new EventQueue();
  #nowUs = 0;
  #events = 0;
  #violation: Violation | null = null;
  /** The number of pending asynchronous calls, by owner. */
  readonly #awaiting = new Map<Continuing, number>();
  /** False once the faults end. */
  faulty = true;

  constructor(options: RunOptions) {
    this.prng = seededPrng(options.seed);
    this.plan = planOf(options.seed, this.prng, options);
    this.trace = new Trace(options.print);
  }

  get nowUs(): number {
    return this.#nowUs;
  }

  /** The first violation, or null. */
  get failure(): Violation | null {
    return this.#violation;
  }

  /** A separate random generator for one part, seeded from that of the run. */
  fork(): Prng {
    return seededPrng(Math.floor(this.prng.next() * 2 ** 48));
  }

  note(subject: string, verb: string, detail: Detail = null): void {
    this.trace.add(this.#nowUs, subject, verb, detail);
  }

  after(delayMs: number, run: () => void): void {
    this.at(this.#nowUs + Math.ceil(delayMs * 1000), run);
  }

  at(atUs: number, run: () => void): void {
    this.#queue.push(Math.max(atUs, this.#nowUs), run);
  }

  /** For a client's next request. */
  afterLull(delayMs: number, run: () => void): void {
    const pauseMs = lullMs(this.plan, this.#nowUs / 1000 + delayMs);
    this.after(pauseMs === 0 ? delayMs : delayMs + pauseMs + (delayMs % this.plan.thinkMs), run);
  }

  /** After a random delay with this mean. */
  afterAbout(meanMs: number, run: () => void): void {
    this.after(exponential(this.prng, meanMs), run);
  }

  /** Ends the run, even if the code under test catches the exception of a checker. */
  fail(violation: Violation): void {
    this.#violation ??= violation;
  }

  /**
   * Tracks an asynchronous call. Until it settles, each event is followed by the continuations of
   * its promises, as on the platform. The caller handles its outcome; a violation ends the run.
   */
  track(owner: Continuing, call: Promise<unknown>): void {
    this.#awaiting.set(owner, (this.#awaiting.get(owner) ?? 0) + 1);
    const settled = (error: unknown = null) => {
      if (error instanceof Violation) this.fail(error);
      else if (error instanceof Error && isBroken(error)) this.fail(brokenBy(error));
      const left = (this.#awaiting.get(owner) ?? 0) - 1;
      if (left > 0) this.#awaiting.set(owner, left);
      else this.forget(owner);
    };
    call.then(() => settled(), settled);
  }

  /** Drops the pending calls of an owner that has ended. */
  forget(owner: Continuing): void {
    this.#awaiting.delete(owner);
  }

  /** Runs events until this time or until `done` holds. @throws Violation */
  async run(untilUs: number, done: () => boolean = () => false): Promise<void> {
    while (!done()) {
      const nextAtUs = this.#queue.nextAtUs;
      if (nextAtUs === null || nextAtUs > untilUs) break;
      const event = must(this.#queue.pop(), 'the queue has an event');
      this.#nowUs = event.atUs;
      event.run();
      if (this.#awaiting.size > 0) await this.#continue();
      this.#events += 1;
      holds(this.#events < EVENTS_MAX, 'P4', () => 'the cluster never comes to rest');
      if (this.#violation !== null) throw this.#violation;
    }
    if (this.#violation !== null) throw this.#violation;
    if (!done()) this.#nowUs = Math.max(this.#nowUs, untilUs);
  }

  async #continue(): Promise<void> {
    for (let isMore = true; isMore; ) {
      await promisesToRun();
      isMore = false;
      for (const owner of [...this.#awaiting.keys()]) isMore = owner.continues() || isMore;
    }
  }
}

/** Resolves when all resolved promises have run their continuations. */
function promisesToRun(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Whether the error is a bug: no service throws it on purpose. */
function isBroken(error: Error): boolean {
  return !(error instanceof EtcdError) && !isInjected(error);
}

function brokenBy(error: Error): Violation {
  return new Violation('assert', error.stack ?? error.message);
}
