import { AUTH_CACHES, type MemoryBudget } from '../../../shared/config/memory.ts';
import { Cache } from '../../../shared/lib/lru_cache.ts';
import { seededPrng } from '../../../shared/lib/prng.ts';

/** An entry of the map and a few small objects, which may repeat the names in the key. */
const ENTRY_BYTES = 400;

/** All that a member remembers of tokens and passwords, so that it need not check them again. */
export class CredentialCache {
  readonly #cache: Cache<unknown>;
  #kinds = 0;

  constructor({ authCacheBytesMax }: MemoryBudget) {
    this.#cache = new Cache(
      Number.POSITIVE_INFINITY,
      authCacheBytesMax / AUTH_CACHES,
      seededPrng(1),
    );
  }

  /** The entries of one type. No key reaches those of another kind. */
  kind<T>() {
    const prefix = `${this.#kinds++} `;
    return {
      get: (key: string) => this.#cache.get(prefix + key) as T | undefined,
      set: (key: string, value: T) =>
        this.#cache.set(prefix + key, value, ENTRY_BYTES + 2 * key.length),
    };
  }
}
