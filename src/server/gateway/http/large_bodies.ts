import { ByteBudget } from '../../../shared/api/waiting/byte_budget.ts';
import { limits } from '../../../shared/config.ts';
import { wallClock } from '../../../shared/lib/timers.ts';
import { callContext } from '../call_context.ts';
import { OpenWork } from '../open_work.ts';
import { declaredBytes } from './body.ts';

const RELEASE = Symbol('release');

type Large = Request & { [RELEASE]?: () => void };

/** Gives up the room of a request with a large body before its end. Undefined for any other. */
export function releaseOf(request: Large): (() => void) | undefined {
  return request[RELEASE];
}

/**
 * Requests with large bodies. A body takes ten times its size in the isolate, which the gateway may
 * share with members, so what does not fit waits before it is read.
 */
export class LargeBodies {
  readonly #budget = new ByteBudget(
    limits.largeBodiesBytesMax,
    { countMax: limits.largeBodiesWaitingMax, refusal: 'tooManyLargeBodies' },
    wallClock,
  );
  readonly #open = new OpenWork();

  /** @param serve reads the body and handles the request. @throws EtcdError after a long wait */
  async run<T>(request: Large, serve: () => Promise<T>): Promise<T> {
    const bytes = declaredBytes(request) ?? 0;
    // A body above the limit is refused unread.
    if (bytes < limits.largeBodyBytes || bytes > limits.bodyBytesMax) return serve();
    this.#open.expire();
    const arrivedMs = Date.now();
    let end = () => {};
    const { timeoutMs } = callContext(request.headers);
    // The wait must leave the request most of `openWorkMs`.
    const caller = { timeoutMs: timeoutMs && Math.min(timeoutMs, limits.assumedTimeoutMs) };
    await this.#budget.reserve(bytes, caller, () => {
      // Not after the wait, because the platform may have dropped the request meanwhile.
      end = this.#open.begin(() => this.#budget.release(bytes), arrivedMs);
    });
    request[RELEASE] = end;
    try {
      return await serve();
    } finally {
      end();
    }
  }
}
