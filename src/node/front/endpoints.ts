import { must } from '../../lib/assert.ts';

/** The endpoints of a cluster, and the one to try first. */
export class Endpoints {
  readonly #urls: readonly string[];
  #first = 0;

  /** @param urls HTTP URLs, at least one */
  constructor(urls: readonly string[]) {
    this.#urls = urls;
    must(urls[0], 'a cluster has an endpoint');
  }

  get count(): number {
    return this.#urls.length;
  }

  /** The endpoint to try first. */
  get current(): string {
    return must(this.#urls[this.#first], 'within the list');
  }

  /** Moves on from an unreachable endpoint, unless another call has already done so. */
  failed(url: string): void {
    if (url === this.current) this.#first = (this.#first + 1) % this.#urls.length;
  }
}
