import type { Prng } from './prng.ts';

/** With a generator, so large a share of the entries that are due get another round. */
const SPARED = 3 / 4;

/** An LRU cache, bounded in entries and bytes. */
export class Cache<T> {
  readonly #entries = new Map<string, { readonly value: T; readonly bytes: number }>();
  readonly #entriesMax: number;
  readonly #bytesMax: number;
  readonly #prng: Prng | undefined;
  #bytes = 0;

  /**
   * @param prng makes the cache spare entries at random. Otherwise, if one entry too many is used
   * in turn, each is evicted just before its use.
   */
  constructor(entriesMax: number, bytesMax: number, prng?: Prng) {
    this.#prng = prng;
    this.#entriesMax = entriesMax;
    this.#bytesMax = bytesMax;
  }

  get size(): number {
    return this.#entries.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get(key: string): T | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    // A Map keeps insertion order, so the least recently used entry is the first.
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    return entry.value;
  }

  set(key: string, value: T, bytes: number): void {
    this.delete(key);
    if (bytes > this.#bytesMax) return;
    this.#entries.set(key, { value, bytes });
    this.#bytes += bytes;
    for (const oldest of this.#entries.keys()) {
      if (this.#entries.size <= this.#entriesMax && this.#bytes <= this.#bytesMax) break;
      if (this.#prng && (oldest === key || this.#prng.next() < SPARED)) this.get(oldest);
      else this.delete(oldest);
    }
  }

  delete(key: string): void {
    const entry = this.#entries.get(key);
    if (entry === undefined) return;
    this.#entries.delete(key);
    this.#bytes -= entry.bytes;
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
  }

  /** Keys and values, the least recently used first. */
  *[Symbol.iterator](): Generator<readonly [string, T]> {
    for (const [key, { value }] of this.#entries) yield [key, value];
  }
}
