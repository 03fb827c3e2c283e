import { LIMITED } from '../../../shared/api/errors/client_errors.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { MemberEnvironment } from '../environment.ts';

/**
 * Limits the requests of clients that a member serves in a second: a token bucket that is full
 * after a second without requests. Each member of a cluster counts its own.
 */
export class RequestLimit {
  readonly #perSecond: number;
  readonly #clock: Pick<MemberEnvironment, 'nowMs'>;
  #left: number;
  #countedMs: number;

  private constructor(perSecond: number, clock: Pick<MemberEnvironment, 'nowMs'>) {
    this.#perSecond = perSecond;
    this.#clock = clock;
    this.#left = perSecond;
    this.#countedMs = clock.nowMs();
  }

  /** Null for a member without a limit, whose calls then read no clock. */
  static of(environment: Pick<MemberEnvironment, 'config' | 'nowMs'>): RequestLimit | null {
    const perSecond = environment.config.requestsPerSecondMax;
    return perSecond === Number.POSITIVE_INFINITY ? null : new RequestLimit(perSecond, environment);
  }

  /** Counts a request. @throws EtcdError if there were too many, before anything has changed */
  count(): void {
    const nowMs = this.#clock.nowMs();
    const refilled = this.#left + ((nowMs - this.#countedMs) * this.#perSecond) / 1_000;
    this.#left = Math.min(this.#perSecond, refilled);
    this.#countedMs = nowMs;
    if (this.#left < 1) {
      const text = `${LIMITED}: its limit is ${this.#perSecond} per second`;
      throw new EtcdError(Code.resourceExhausted, text);
    }
    this.#left--;
  }
}
