import type { Log } from '../../member/platform/logger.ts';

/** Shorter conditions are not logged: a cluster that starts has many of them. */
const LOGGED_AFTER_MS = 3_000;
/** A condition that was not reported for this long has ended. */
const ENDED_MS = 10_000;
const REPEAT_MS = 600_000;
/** Beyond this number, the conditions that have ended are dropped. */
const CONDITIONS_MAX = 32;

interface Condition {
  sinceMs: number;
  lastMs: number;
  loggedMs: number | null;
}

/**
 * Logs a condition that lasts, such as an unreachable peer, once instead of at every attempt, and
 * repeats it every ten minutes.
 */
export class ConditionLog {
  readonly #log: Log;
  readonly #nowMs: () => number;
  readonly #conditions = new Map<string, Condition>();

  constructor(log: Log, nowMs: () => number) {
    this.#log = log;
    this.#nowMs = nowMs;
  }

  /** The caller reports the condition each time that it finds it. */
  report(text: string): void {
    const nowMs = this.#nowMs();
    const known = this.#conditions.get(text);
    const isNew = known === undefined || nowMs > known.lastMs + ENDED_MS;
    const condition = isNew ? { sinceMs: nowMs, lastMs: nowMs, loggedMs: null } : known;
    if (isNew) this.#add(text, condition, nowMs);
    condition.lastMs = nowMs;
    const isDue =
      condition.loggedMs === null
        ? nowMs >= condition.sinceMs + LOGGED_AFTER_MS
        : nowMs >= condition.loggedMs + REPEAT_MS;
    if (!isDue) return;
    condition.loggedMs = nowMs;
    this.#log('warn', text);
  }

  #add(text: string, condition: Condition, nowMs: number): void {
    if (this.#conditions.size >= CONDITIONS_MAX) {
      for (const [other, { lastMs }] of this.#conditions) {
        if (nowMs > lastMs + ENDED_MS) this.#conditions.delete(other);
      }
    }
    this.#conditions.set(text, condition);
  }
}
