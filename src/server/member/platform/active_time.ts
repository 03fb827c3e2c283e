/**
 * Measures how long the platform bills the object: as long as a timer, a call or a socket that it
 * accepted keeps it from hibernating. An object that stays in memory without them costs nothing.
 */
export class ActiveTime {
  readonly #nowMs: () => number;
  readonly #onIdle: () => void;
  readonly #onStillActive: () => void;
  #reasons = 0;
  #sinceMs = 0;
  #endedMs = 0;

  /**
   * @param onIdle the last reason has ended, so the object may be evicted from now on
   * @param onStillActive a reason has ended, and others remain
   */
  constructor(nowMs: () => number, onIdle = () => {}, onStillActive = () => {}) {
    this.#nowMs = nowMs;
    this.#onIdle = onIdle;
    this.#onStillActive = onStillActive;
  }

  /** The active time of this instance. */
  get ms(): number {
    return this.#endedMs + (this.#reasons > 0 ? this.#nowMs() - this.#sinceMs : 0);
  }

  get isActive(): boolean {
    return this.#reasons > 0;
  }

  /** An event has arrived that may need no timer. */
  touch(): void {
    if (this.#reasons === 0) this.#onIdle();
  }

  /** Something begins that keeps the object active until {@link end}. */
  begin(): void {
    if (this.#reasons++ === 0) this.#sinceMs = this.#nowMs();
  }

  end(): void {
    if (this.#reasons === 1) this.#endedMs += this.#nowMs() - this.#sinceMs;
    if (--this.#reasons === 0) this.#onIdle();
    else this.#onStillActive();
  }
}
