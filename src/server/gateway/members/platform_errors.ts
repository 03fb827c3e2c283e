import { limits } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { Settings } from '../options/gateway_config.ts';

/** The way out, if the platform's error says that the Free plan's rows of a day are used up. */
export function remedyForRows(platformText: string): string | null {
  if (!/Exceeded allowed rows written/i.test(platformText)) return null;
  return (
    'the Free plan resets this limit at midnight UTC. Each keepalive that wakes the cluster writes ' +
    'rows, so if clients renew leases, use a longer TTL, or one member with ' +
    'EDGETCD_QUIESCE_AFTER=0 (not for named clusters): see "The Free plan" in docs/reference/limits.md'
  );
}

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
    const remedy = remedyForRows(text);
    const cause = `the call to ${member} has failed: ${text}${remedy ? ` (${remedy})` : ''}`;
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
