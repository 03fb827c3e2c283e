import { ReadCache } from '../../../src/server/gateway/members/read_cache.ts';
import type { CallContext, CallReply } from '../../../src/shared/api/call.ts';
import { Code, EtcdError } from '../../../src/shared/api/errors/error.ts';
import { type ClockPlan, localMs } from '../plan.ts';
import type { Detail } from '../trace.ts';
import type { World } from '../world.ts';
import type { Callee, Caller, Calls } from './calls.ts';

/** A gateway in a Worker's isolate: the real cache, with a clock of its own. */
export class Isolate implements Caller {
  readonly id: string;
  readonly #world: World;
  readonly #calls: Calls;
  readonly #cache: ReadCache;

  constructor(world: World, calls: Calls, id: string, clock: ClockPlan) {
    this.id = id;
    this.#world = world;
    this.#calls = calls;
    this.#cache = new ReadCache({
      nowMs: () => localMs(clock, world.nowUs),
      within: (ms, work) => Promise.race([work, this.#late(ms / clock.clockRate)]),
    });
  }

  /**
   * A client's call, which the cache answers or sends on.
   * @param route chooses the object for each call that the cache sends
   * @returns null if no object has responded
   */
  call(
    path: string,
    body: string,
    context: CallContext,
    route: () => Callee,
  ): Promise<CallReply | null> {
    const send = (own: CallContext) => this.#send(route(), path, body, own);
    const background = { waitUntil: (work: Promise<unknown>) => this.#world.track(this, work) };
    return this.#cache
      .read({ cluster: this.#world, path, body, context, send, background })
      .catch((error: unknown) => {
        if (error instanceof EtcdError) return null;
        throw error;
      });
  }

  step(verb: string, detail: Detail, run: () => void): void {
    this.#world.note(this.id, verb, detail);
    run();
  }

  gate(send: () => void): void {
    send();
  }

  continues(): boolean {
    return false;
  }

  async #send(to: Callee, path: string, body: string, context: CallContext): Promise<CallReply> {
    const called = this.#calls
      .call(this, to, path, ({ dispatcher }) => dispatcher.call(path, body, context), false)
      .catch(() => 'late' as const);
    const timeoutMs = context.timeoutMs ?? this.#world.plan.requestTimeoutMs;
    const reply = await Promise.race([called, this.#late(2 * timeoutMs)]);
    if (reply === 'late') throw new EtcdError(Code.unavailable, `${to.id} does not respond`);
    return reply;
  }

  #late(ms: number): Promise<'late'> {
    return new Promise((resolve) => this.#world.after(ms, () => resolve('late')));
  }
}
