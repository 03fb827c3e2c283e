import type { CallContext } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { LIMIT_ERRORS } from '../../../shared/api/errors/limit_errors.ts';
import { limits } from '../../../shared/config.ts';

/** How long a caller waits, whichever door it came through. */
export type Patience = Pick<CallContext, 'timeoutMs' | 'hasLeft'>;

export interface Job {
  readonly caller: Patience;
  readonly arrivedMs: number;
  reject(error: unknown): void;
}

/**
 * The calls that wait for costly work, such as a scan or a password's hash. It has the member's
 * rule for overload:
 *
 * - A job ends when its caller has left or its deadline has passed.
 * - A job that has not begun after two thirds of its time is refused. To wait until then costs
 *   nothing, while a client would repeat a call that is refused at once. From then until the
 *   backlog is empty, jobs get two fifths of their time, so that it ends soon after the load.
 * - Jobs begin in the order of their arrival, until one has waited for a third of its time. Then
 *   the job with the most time left is next. Otherwise each would begin just before its caller
 *   gives up, and new calls would still be slow long after the load has ended.
 */
export class Backlog<T extends Job> {
  readonly #lengthMax: number;
  readonly #refusal: keyof typeof LIMIT_ERRORS;
  #jobs: T[] = [];
  #hasRefused = false;

  constructor(lengthMax: number, refusal: keyof typeof LIMIT_ERRORS) {
    this.#lengthMax = lengthMax;
    this.#refusal = refusal;
  }

  get isEmpty(): boolean {
    return this.#jobs.length === 0;
  }

  add(job: T): void {
    if (this.isEmpty) this.#hasRefused = false;
    if (this.#jobs.length < this.#lengthMax) this.#jobs.push(job);
    else job.reject(EtcdError.of(this.#refusal));
  }

  /** Applies the rule to all jobs. The owner calls it once in each slice, before `take`. */
  review(nowMs: number): void {
    const share = this.#hasRefused ? 2 / 5 : 2 / 3;
    this.#jobs = this.#jobs.filter((job) => {
      const isLate = nowMs - job.arrivedMs > share * timeOf(job);
      this.#hasRefused ||= isLate;
      const error = abandonment(job, nowMs) ?? (isLate ? EtcdError.of(this.#refusal) : null);
      if (error) job.reject(error);
      return !error;
    });
    const isOverloaded = this.#jobs.some((job) => nowMs - job.arrivedMs > rankedMs(job) / 3);
    const place = (job: T) => (isOverloaded ? -job.arrivedMs - rankedMs(job) : job.arrivedMs);
    this.#jobs.sort((a, b) => place(a) - place(b));
  }

  take(): T | null {
    return this.#jobs.shift() ?? null;
  }
}

/** Why nobody waits for the job any more, or null. */
export function abandonment({ caller, arrivedMs }: Job, nowMs: number): EtcdError | null {
  if (caller.hasLeft?.()) return EtcdError.of('canceled');
  const isOver = caller.timeoutMs !== null && nowMs >= arrivedMs + caller.timeoutMs;
  return isOver ? EtcdError.of('deadlineExceeded') : null;
}

function timeOf({ caller }: Job): number {
  return caller.timeoutMs ?? limits.assumedTimeoutMs;
}

function rankedMs(job: Job): number {
  return Math.min(timeOf(job), limits.rankedTimeoutMsMax);
}
