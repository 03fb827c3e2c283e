import { EtcdError } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { ByteBudget } from '../../../shared/lib/byte_budget.ts';
import { within } from '../../../shared/lib/timers.ts';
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
  readonly #budget = new ByteBudget(limits.largeBodiesBytesMax, limits.largeBodiesWaitingMax);
  readonly #open = new OpenWork();

  /** @param serve reads the body and handles the request. @throws EtcdError after a long wait */
  async run<T>(request: Large, serve: () => Promise<T>): Promise<T> {
    const bytes = declaredBytes(request) ?? 0;
    // A body above the limit is refused unread.
    if (bytes < limits.largeBodyBytes || bytes > limits.bodyBytesMax) return serve();
    this.#open.expire();
    const arrivedMs = Date.now();
    let end = () => {};
    await this.#reserve(bytes, () => {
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

  async #reserve(bytes: number, reserved: () => void): Promise<void> {
    if (this.#budget.tryReserve(bytes)) return reserved();
    const waiting = new AbortController();
    const room = this.#budget.reserve(bytes, waiting.signal, reserved);
    if (room === null) throw EtcdError.of('tooManyLargeBodies');
    if ((await within(limits.largeBodyWaitMs, room)) !== 'late') return;
    // It leaves the queue now: once a request has ended, it cannot give back what it gets.
    waiting.abort(EtcdError.of('tooManyLargeBodies'));
    await room;
  }
}
