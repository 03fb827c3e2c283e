interface Waiter {
  readonly bytes: number;
  readonly admit: () => void;
}

/** Limits the bytes that are in use at a time. Those that do not fit wait, in order. */
export class ByteBudget {
  readonly #bytesMax: number;
  readonly #waitingMax: number;
  #bytes = 0;
  #waiting: Waiter[] = [];

  /** @param waitingMax how many may wait */
  constructor(bytesMax: number, waitingMax: number) {
    this.#bytesMax = bytesMax;
    this.#waitingMax = waitingMax;
  }

  /** Reserves the bytes if they fit now. More than the whole budget fits when nothing is in use. */
  tryReserve(bytes: number): boolean {
    if (this.#waiting.length > 0 || !this.#fits(bytes)) return false;
    this.#bytes += bytes;
    return true;
  }

  /**
   * Resolves when the bytes are reserved; null if too many wait already.
   * @param signal ends the wait, which then rejects with its reason
   * @param reserved runs as soon as they are, even if the caller never continues
   */
  reserve(bytes: number, signal?: AbortSignal, reserved = () => {}): Promise<void> | null {
    if (this.tryReserve(bytes)) {
      reserved();
      return Promise.resolve();
    }
    if (this.#waiting.length >= this.#waitingMax) return null;
    return new Promise((resolve, reject) => {
      const admit = () => {
        reserved();
        resolve();
      };
      const waiter = { bytes, admit };
      this.#waiting.push(waiter);
      signal?.addEventListener('abort', () => {
        this.#waiting = this.#waiting.filter((other) => other !== waiter);
        reject(signal.reason);
        this.#admit();
      });
    });
  }

  release(bytes: number): void {
    this.#bytes -= bytes;
    this.#admit();
  }

  #admit(): void {
    for (let first = this.#waiting[0]; first && this.#fits(first.bytes); first = this.#waiting[0]) {
      this.#waiting.shift();
      this.#bytes += first.bytes;
      first.admit();
    }
  }

  #fits(bytes: number): boolean {
    return this.#bytes === 0 || this.#bytes + bytes <= this.#bytesMax;
  }
}
