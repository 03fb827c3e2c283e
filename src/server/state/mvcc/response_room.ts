/**
 * The room for the response to one request. The member rejects a larger response, so nothing more
 * is read once it is full. Otherwise a range over all keys would fill the memory, and a transaction
 * with such a range that of every member, each time it applies the entry.
 */
export class ResponseRoom {
  readonly bytesMax: number;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** Whether the response has become too large. */
  get isExceeded(): boolean {
    return this.#bytes > this.bytesMax;
  }

  /** @param bytes of keys and values */
  add(bytes: number): void {
    this.#bytes += bytes;
  }
}
