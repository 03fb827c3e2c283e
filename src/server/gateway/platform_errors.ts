import { limits } from '../../shared/config.ts';
import { messageOf } from '../../shared/lib/error.ts';
import type { Settings } from './gateway_config.ts';

/**
 * Logs why calls to the members of one cluster have failed. Only the platform's own text tells a
 * daily limit from a full database or from a fault of the platform, and only the gateway sees it.
 */
export class PlatformErrors {
  readonly #settings: Pick<Settings, 'cluster' | 'logsWarnings'>;
  /** When each cause was last logged, oldest first. */
  readonly #loggedMs = new Map<string, number>();
  /** No database has been seen to grow since the last failure. */
  #hasFailed = false;
  #checkedMs = Number.NEGATIVE_INFINITY;

  constructor(settings: Pick<Settings, 'cluster' | 'logsWarnings'>) {
    this.#settings = settings;
  }

  /** @param isSuspected a check is due without a failed call, unless one has passed just now */
  isStorageInDoubt(isSuspected: boolean): boolean {
    const isOld = Date.now() >= this.#checkedMs + limits.platformErrorMs;
    return this.#hasFailed || (isSuspected && isOld);
  }

  storageChecked(hasGrown: boolean): void {
    this.#hasFailed = !hasGrown;
    this.#checkedMs = Date.now();
  }

  /** @returns the cause, as the log and /health name it */
  report(member: string, error: unknown): string {
    this.#hasFailed = true;
    const text = messageOf(error).slice(0, limits.platformErrorCharsMax);
    const cause = `the call to ${member} has failed: ${text}`;
    const nowMs = Date.now();
    for (const [known, atMs] of this.#loggedMs) {
      if (nowMs >= atMs + limits.platformErrorMs) this.#loggedMs.delete(known);
    }
    const isKnown = this.#loggedMs.has(cause) || this.#loggedMs.size >= limits.platformErrorsMax;
    if (isKnown || !this.#settings.logsWarnings) return cause;
    this.#loggedMs.set(cause, nowMs);
    console.warn(`edgetcd: cluster ${this.#settings.cluster}: ${cause}`);
    return cause;
  }
}
