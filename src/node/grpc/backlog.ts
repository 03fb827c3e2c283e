import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';

/** The size of the messages that wait for a client. */
export class Backlog {
  #bytes = 0;
  /** The largest message since the backlog was empty. */
  #largestBytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** One message does not count: its size says nothing about the speed of the client. */
  get isExceeded(): boolean {
    return this.#bytes - this.#largestBytes > grpcProxyLimits.bufferBytesMax;
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    this.#largestBytes = Math.max(this.#largestBytes, bytes);
  }

  remove(bytes: number): void {
    this.#bytes -= bytes;
    if (this.#bytes === 0) this.#largestBytes = 0;
  }
}

export function lengthOf(chunks: readonly Uint8Array[]): number {
  return chunks.reduce((sum, { length }) => sum + length, 0);
}
