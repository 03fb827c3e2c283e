import type { Prng } from '../../shared/lib/prng.ts';
import type { Deploy } from './conditions.ts';

/** The variables that a deploy has changed, as JSON. Equal variables are the same version. */
export type Version = string;

const FIRST: Version = '{}';

/** Which version of the Worker each object and each request gets. */
export class Versions {
  readonly #prng: Prng;
  /** Above this percentage an object gets the newest version, so a rollout only adds objects. */
  readonly #thresholds = new Map<string, number>();
  #newest = FIRST;
  #percent = 0;
  #dueMs = Infinity;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  deploy({ variables, percent, maxDelayMs }: Deploy): void {
    this.#newest = JSON.stringify(variables);
    this.#percent = percent;
    this.#dueMs = Date.now() + maxDelayMs;
  }

  ofRequest(): Version {
    return this.#percent > 0 && 100 * this.#prng.next() < this.#percent ? this.#newest : FIRST;
  }

  /** The version with which the object would start now. */
  ofObject(name: string): Version {
    if (this.#percent === 0) return FIRST;
    const threshold = this.#thresholds.get(name) ?? 100 * this.#prng.next();
    this.#thresholds.set(name, threshold);
    return threshold < this.#percent ? this.#newest : FIRST;
  }

  /** Whether the platform resets an instance of this version instead of waiting for it. */
  isOverdue(name: string, version: Version): boolean {
    return Date.now() >= this.#dueMs && version !== this.ofObject(name);
  }
}
