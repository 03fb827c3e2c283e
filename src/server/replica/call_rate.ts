const SECOND_MS = 1_000;

/** The calls of the last second: those of this period, and a part of those of the previous one. */
export class CallRate {
  #period = 0;
  #current = 0;
  #previous = 0;

  count(nowMs: number): void {
    this.#advance(nowMs);
    this.#current++;
  }

  perSecond(nowMs: number): number {
    this.#advance(nowMs);
    return this.#current + this.#previous * (1 - (nowMs % SECOND_MS) / SECOND_MS);
  }

  #advance(nowMs: number): void {
    const period = Math.floor(nowMs / SECOND_MS);
    if (period === this.#period) return;
    this.#previous = period === this.#period + 1 ? this.#current : 0;
    this.#current = 0;
    this.#period = period;
  }
}
