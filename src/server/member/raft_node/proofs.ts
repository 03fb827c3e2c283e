/** A copy that has applied `index` has every write that finished before `requestedMs`. */
interface Proof {
  readonly requestedMs: number;
  readonly index: number;
}

/** A copy that lags keeps this many proofs for later. Forgetting one only makes the copy older. */
const WAITING_MAX = 16;

/**
 * The proofs of freshness of one instance of a member or a replica. A proof is a confirmed read
 * index with the local time at which it was requested. Proofs are never stored, because the clock
 * of another instance is not comparable.
 */
export class Proofs {
  /** The time of the youngest proof whose index is applied. */
  #provenMs = Number.NEGATIVE_INFINITY;
  #waiting: Proof[] = [];

  /**
   * @param requestedMs when the request left, less the age that the response states. It needs no
   * trusted reading: a clock that is held only makes the proof older.
   */
  add(requestedMs: number, index: number, appliedIndex: number): void {
    if (index <= appliedIndex) {
      this.#provenMs = Math.max(this.#provenMs, requestedMs);
      return;
    }
    this.#advance(appliedIndex);
    if (this.#waiting.length === WAITING_MAX) this.#waiting.pop();
    this.#waiting.push({ requestedMs, index });
  }

  /**
   * The age of the copy in whole milliseconds; Infinity if it has no proof or no trusted reading.
   * @param trustedNowMs read after the request arrived
   */
  ageMs(appliedIndex: number, trustedNowMs: number | null): number {
    this.#advance(appliedIndex);
    return Math.ceil((trustedNowMs ?? Number.POSITIVE_INFINITY) - this.#provenMs);
  }

  #advance(appliedIndex: number): void {
    if (this.#waiting.length === 0) return;
    for (const { requestedMs, index } of this.#waiting) {
      if (index <= appliedIndex) this.#provenMs = Math.max(this.#provenMs, requestedMs);
    }
    this.#waiting = this.#waiting.filter(({ index }) => index > appliedIndex);
  }
}
