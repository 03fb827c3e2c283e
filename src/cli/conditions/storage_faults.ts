import type { Prng } from '../../shared/lib/prng.ts';
import type { Conditions, Fault } from './conditions.ts';

/** Production's stalls begin on this grid. docs/internals/emulation.md has the sources. */
const GRID_MS = 5_000;
const STALL_MS_MIN = 500;
/** The exponent of a Pareto law that has the recorded median, 595 ms. */
const STALL_SHAPE = 4;
/** Of a long stall. The longest ones end in a reset. */
const LONG_STALL_MS = [2_000, 40_000] as const;
/** The 99th percentile of the standard normal distribution. */
const Z_99 = 2.326;

const STATEMENT_ERRORS = ['Network connection lost.', 'out of memory: SQLITE_NOMEM'] as const;
const COMMIT_ERROR =
  'Internal error in Durable Object storage caused object to be reset; reference = emulated';

type StorageConditions = Pick<
  Conditions,
  'syncMs' | 'syncMsP99' | 'stallsPerMinute' | 'longStallShare' | 'storageErrorProbability'
>;

/** How the storage of one object behaves. It outlasts the object's instances. */
export class StorageFaults {
  readonly #conditions: StorageConditions;
  readonly #prng: Prng;
  readonly #phaseMs: number;
  #slot = 0;
  #stalledUntilMs = 0;
  #failsAt: Fault['error'] = null;

  constructor(conditions: StorageConditions, prng: Prng) {
    this.#conditions = conditions;
    this.#prng = prng;
    this.#phaseMs = prng.next() * GRID_MS;
  }

  /** No write becomes durable meanwhile. */
  get isStalled(): boolean {
    return this.#stalledUntilMs > 0 && Date.now() < this.#stalledUntilMs;
  }

  inject({ stallMs, error }: Pick<Fault, 'stallMs' | 'error'>): void {
    this.#stalledUntilMs = stallMs && Date.now() + stallMs;
    this.#failsAt = error;
  }

  /** The time until a transaction that begins now is durable. */
  nextMs(): number {
    const { syncMs, syncMsP99, stallsPerMinute, longStallShare } = this.#conditions;
    const random = (): number => 1 - this.#prng.next();
    const slot = Math.floor((Date.now() + this.#phaseMs) / GRID_MS);
    const mayStall = stallsPerMinute > 0 && slot !== this.#slot;
    this.#slot = slot;
    if (mayStall && random() <= (stallsPerMinute * GRID_MS) / 60_000) {
      const [low, high] = LONG_STALL_MS;
      if (random() <= longStallShare) return Math.round(low + random() * (high - low));
      return Math.round(STALL_MS_MIN / random() ** (1 / STALL_SHAPE));
    }
    if (syncMsP99 <= syncMs || syncMs === 0) return syncMs;
    // A log-normal law, by the method of Box and Muller.
    const normal = Math.sqrt(-2 * Math.log(random())) * Math.cos(2 * Math.PI * random());
    return Math.round(syncMs * (syncMsP99 / syncMs) ** (normal / Z_99));
  }

  /** The platform's error for the next statement that writes, or for its commit. */
  nextError(): { readonly at: NonNullable<Fault['error']>; readonly text: string } | null {
    const { storageErrorProbability: probability } = this.#conditions;
    const isDrawn = probability > 0 && this.#prng.next() < probability;
    const at = this.#failsAt ?? (isDrawn ? this.#anyOf(['statement', 'commit'] as const) : null);
    this.#failsAt = null;
    return at && { at, text: at === 'commit' ? COMMIT_ERROR : this.#anyOf(STATEMENT_ERRORS) };
  }

  #anyOf<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#prng.next() * choices.length)] as T;
  }
}
