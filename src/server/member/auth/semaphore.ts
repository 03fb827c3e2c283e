import { EtcdError } from '../../../shared/api/errors/error.ts';

/** Limits how many jobs run at a time, and how many more may wait. */
export class Semaphore {
  readonly #runningMax: number;
  readonly #waitingMax: number;
  #running = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(runningMax: number, waitingMax: number) {
    this.#runningMax = runningMax;
    this.#waitingMax = waitingMax;
  }

  /** @throws EtcdError if too many jobs are waiting */
  async run<T>(job: () => Promise<T>): Promise<T> {
    await this.#enter();
    try {
      return await job();
    } finally {
      // The slot passes directly to the job that has waited longest, so no new job can take it.
      const next = this.#waiting.shift();
      if (next === undefined) this.#running--;
      else next();
    }
  }

  #enter(): Promise<void> {
    if (this.#running < this.#runningMax) {
      this.#running++;
      return Promise.resolve();
    }
    if (this.#waiting.length >= this.#waitingMax) throw EtcdError.of('tooManyLogins');
    return new Promise((resolve) => this.#waiting.push(resolve));
  }
}
