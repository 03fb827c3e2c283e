import type { RowCodec } from './row_codec.ts';

/** The cached state of a key. */
export interface CacheEntry<T> {
  readonly name: string;
  /** Null when the key does not exist. */
  value: T | null;
  /** Whether the store has a row of this key. */
  stored: boolean;
  /** Whether the next flush must write the value. */
  dirty: boolean;
  /** The generation that holds the entry, or {@link UNCACHED}. */
  generation: number;
}

/** For an entry that is not in the cache. */
export const UNCACHED = -1;

/** The limits of the cache. */
export interface CacheLimits {
  readonly entriesMax: number;
  readonly bytesMax: number;
}

/** The limits within so much memory. An entry takes 300 bytes besides its key and value. */
export function cacheWithin(bytes: number): CacheLimits {
  return { entriesMax: bytes / 2 / 300, bytesMax: bytes / 2 };
}

/**
 * A cache in two generations. Entries that were written or read recently are in the young one. When
 * that has accounted for half of the limit, it becomes the old one, and the previous old one is
 * dropped. Its dirty entries are held until the next flush.
 *
 * Accounting never subtracts: values may be views of shared buffers, and a buffer stays in memory
 * as long as any of its values does. So the memory of both generations is bounded by `bytesMax` and
 * one flush; at worst by half more, because a value that does not fit closes a buffer early. A
 * value that moves on to the next generation because it was read gets a buffer of its own.
 */
export class GenerationalCache<T> {
  readonly #codec: RowCodec<T>;
  readonly #limits: CacheLimits | null;
  #young = new Map<string, CacheEntry<T>>();
  #old = new Map<string, CacheEntry<T>>();
  /** Dirty entries of dropped generations. One command may change far more keys than both hold. */
  readonly #held = new Map<string, CacheEntry<T>>();
  #generation = 0;
  /** The bytes accounted for in the young generation. */
  #bytes = 0;

  /** @param limits null to keep only dirty entries */
  constructor(codec: RowCodec<T>, limits: CacheLimits | null) {
    this.#codec = codec;
    this.#limits = limits;
  }

  find(name: string): CacheEntry<T> | undefined {
    return this.#young.get(name) ?? this.#old.get(name) ?? this.#held.get(name);
  }

  /** Finds an entry that the caller will probably need again. */
  use(name: string): CacheEntry<T> | undefined {
    const young = this.#young.get(name);
    if (young !== undefined) return young;
    const slot = this.#old.get(name) ?? this.#held.get(name);
    if (slot === undefined) return undefined;
    if (slot.value !== null) slot.value = this.#codec.detach?.(slot.value) ?? slot.value;
    this.touch(slot);
    this.account(this.sizeOf(slot));
    return slot;
  }

  /** Caches a value from the store, unless it is large enough to evict much else. */
  cache(slot: CacheEntry<T>): void {
    if (this.#limits === null) return;
    const size = this.sizeOf(slot);
    if (size > this.#limits.bytesMax / 2) return;
    this.touch(slot);
    this.account(size);
  }

  /** Moves the entry to the young generation. */
  touch(slot: CacheEntry<T>): void {
    if (slot.generation === this.#generation) return;
    slot.generation = this.#generation;
    this.#young.set(slot.name, slot);
  }

  /** An entry of the young generation got a value of this size. */
  account(bytes: number): void {
    if (this.#limits === null) return;
    this.#bytes += bytes;
    const { bytesMax, entriesMax } = this.#limits;
    if (this.#bytes > bytesMax / 2 || this.#young.size > entriesMax / 2) this.#age();
  }

  forget({ name }: CacheEntry<T>): void {
    this.#young.delete(name);
    this.#old.delete(name);
    this.#held.delete(name);
  }

  /** No entry is dirty any more. */
  flushed(): void {
    this.#held.clear();
    if (this.#limits === null) this.#young.clear();
  }

  /** The approximate size in memory. */
  sizeOf({ name, value }: CacheEntry<T>): number {
    return 32 + name.length + (value === null ? 0 : this.#codec.sizeOf(value));
  }

  #age(): void {
    for (const slot of this.#old.values()) if (slot.dirty) this.#held.set(slot.name, slot);
    this.#old = this.#young;
    this.#young = new Map();
    this.#generation++;
    this.#bytes = 0;
  }
}
