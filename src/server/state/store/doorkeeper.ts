import { crc32c } from '../../../shared/lib/crc32c.ts';

/**
 * Admits a key to a cache only when it was requested before, recently: a key that is rarely used
 * would evict a better one and cost garbage collection. This is the doorkeeper of TinyLFU
 * (Einziger, Friedman, Manes, 2017). It keeps one checksum per slot, so old keys disappear by
 * themselves; a rare error costs one row read.
 */
export class Doorkeeper {
  readonly #slots: number;
  /** Null until a key is requested. */
  #asked: Int32Array | null = null;

  /** @param keys the approximate number of keys to remember */
  constructor(keys: number) {
    this.#slots = 2 ** Math.ceil(Math.log2(keys));
  }

  /** Whether the key was requested before. Remembers it in any case. */
  knows(key: Uint8Array): boolean {
    const checksum = crc32c(key) | 0;
    const place = checksum & (this.#slots - 1);
    this.#asked ??= new Int32Array(this.#slots);
    if (this.#asked[place] === checksum) return true;
    this.#asked[place] = checksum;
    return false;
  }
}
