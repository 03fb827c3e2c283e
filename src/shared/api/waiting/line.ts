import { limits } from '../../config.ts';
import type { CallContext } from '../call.ts';
import { EtcdError } from '../errors/error.ts';
import type { LIMIT_ERRORS } from '../errors/limit_errors.ts';

/** The part of their time that calls may wait in a queue: see {@link Line}. */
export const SHARE = 2 / 3;
/** The same in a queue that has refused one. */
export const SHARE_AFTER_REFUSAL = 2 / 5;

/** How long a caller waits, whichever door it came through. */
export type Patience = Pick<CallContext, 'timeoutMs' | 'hasLeft'>;

export interface Waiter {
  readonly caller: Patience;
  readonly arrivedMs: number;
  readonly bytes?: number;
  /** It keeps or ends a lease, or releases a lock, so others may be waiting for it. */
  readonly isUrgent?: boolean | undefined;
  reject(error: EtcdError): void;
}

export interface LineRules {
  readonly countMax: number;
  readonly bytesMax?: number;
  readonly refusal: keyof typeof LIMIT_ERRORS;
  /** `together`: all wait for one event. Otherwise each waits for those before it. */
  readonly order: 'together' | 'arrival' | 'timeLeft';
}

/**
 * The calls that wait for one thing. It has the rules of overload, which use only the time that a
 * call has waited, and no estimate of its cost:
 *
 * - A call that exceeds the bounds is refused. Urgent ones have spare places, and go first.
 * - A call ends when its caller has left or its deadline has passed.
 * - Unless it is urgent, a call that still waits for others after two thirds of its time is
 *   refused. To wait until then costs nothing, while a client would repeat a call that is refused
 *   at once. From then until the line is empty, calls get two fifths of their time, so that it ends
 *   soon after the load.
 * - The order `timeLeft` is that of arrival, until a call has waited for a third of its time. Then
 *   the call with the most time left is next. Otherwise each would begin just before its caller
 *   gives up, and new calls would still be slow long after the load has ended.
 */
export class Line<T extends Waiter> {
  readonly #rules: LineRules;
  #waiters: T[] = [];
  #bytes = 0;
  #hasRefused = false;

  constructor(rules: LineRules) {
    this.#rules = rules;
  }

  get length(): number {
    return this.#waiters.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get first(): T | undefined {
    return this.#waiters[0];
  }

  /**
   * @param begunCount calls that have left the line and still count towards its bounds
   * @returns false if it is refused
   */
  add(waiter: T, begunCount = 0, begunBytes = 0): boolean {
    const { countMax, bytesMax = Infinity, refusal } = this.#rules;
    const { isUrgent, bytes = 0 } = waiter;
    const spare = isUrgent ? limits.urgentPlaces : 0;
    const isFull =
      begunCount + this.length >= countMax + spare ||
      begunBytes + this.#bytes + bytes > bytesMax + spare * limits.urgentPlaceBytes;
    if (isFull) {
      waiter.reject(EtcdError.of(refusal));
      return false;
    }
    if (this.length === 0) this.#hasRefused = false;
    this.#bytes += bytes;
    const at = isUrgent ? this.#waiters.findIndex((other) => !other.isUrgent) : -1;
    if (at < 0) this.#waiters.push(waiter);
    else this.#waiters.splice(at, 0, waiter);
    return true;
  }

  /** Applies the rules of time to all calls. The line has no timer, so its owner calls this. */
  review(nowMs: number): void {
    const { order, refusal } = this.#rules;
    const share = this.#hasRefused ? SHARE_AFTER_REFUSAL : SHARE;
    const ended: [T, EtcdError][] = [];
    this.#waiters = this.#waiters.filter((waiter) => {
      const mayWait = order === 'together' || waiter.isUrgent;
      const isLate = !mayWait && nowMs - waiter.arrivedMs > share * timeOf(waiter);
      this.#hasRefused ||= isLate;
      const error = abandonment(waiter, nowMs) ?? (isLate ? EtcdError.of(refusal) : null);
      if (!error) return true;
      this.#bytes -= waiter.bytes ?? 0;
      ended.push([waiter, error]);
      return false;
    });
    if (order === 'timeLeft') this.#rank(nowMs);
    // Last, because a caller may join again.
    for (const [waiter, error] of ended) waiter.reject(error);
  }

  take(): T | undefined {
    this.#bytes -= this.first?.bytes ?? 0;
    return this.#waiters.shift();
  }

  takeAll(): T[] {
    this.#bytes = 0;
    return this.#waiters.splice(0);
  }

  #rank(nowMs: number): void {
    const isOverloaded = this.#waiters.some((each) => nowMs - each.arrivedMs > rankedMs(each) / 3);
    const place = (each: T) => (isOverloaded ? -each.arrivedMs - rankedMs(each) : each.arrivedMs);
    this.#waiters.sort((a, b) => Number(!a.isUrgent) - Number(!b.isUrgent) || place(a) - place(b));
  }
}

/** Why nobody waits for the call any more, or null. */
export function abandonment({ caller, arrivedMs }: Waiter, nowMs: number): EtcdError | null {
  if (caller.hasLeft?.()) return EtcdError.of('canceled');
  const isOver = caller.timeoutMs !== null && nowMs >= arrivedMs + caller.timeoutMs;
  return isOver ? EtcdError.of('deadlineExceeded') : null;
}

function timeOf({ caller }: Waiter): number {
  return caller.timeoutMs ?? limits.assumedTimeoutMs;
}

function rankedMs(waiter: Waiter): number {
  return Math.min(timeOf(waiter), limits.rankedTimeoutMsMax);
}
