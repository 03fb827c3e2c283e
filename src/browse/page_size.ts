import { Code, EtcdError } from '../client/index.ts';

/** Large values are often beside each other, and a response that does not fit is wasted work. */
const SMALL_PAGES = 16;

/** How many keys a request reads: fewer if their values are too large for one response. */
export class PageSize {
  readonly #keysMax: number;
  #keys: number;
  /** The pages until a larger one is tried. */
  #small = 0;

  constructor(keysMax: number) {
    this.#keysMax = keysMax;
    this.#keys = keysMax;
  }

  /**
   * Repeats the call with fewer keys until its response fits.
   * @param most keys that the caller wants
   * @throws what the call throws
   */
  async read<T>(call: (keys: number) => Promise<T>, most = Infinity): Promise<T> {
    for (;;) {
      const keys = Math.min(this.#keys, most);
      try {
        const response = await call(keys);
        if (this.#small > 0) this.#small--;
        else this.#keys = Math.min(2 * this.#keys, this.#keysMax);
        return response;
      } catch (error) {
        const isTooLarge = error instanceof EtcdError && error.code === Code.resourceExhausted;
        if (!isTooLarge || keys === 1) throw error;
        this.#keys = Math.ceil(keys / 8);
        this.#small = SMALL_PAGES;
      }
    }
  }
}
