/**
 * P6: what one event may do. A turn applies up to two slices of entries, flushes them and earlier
 * ones, and serves a slice of reads. Each of these ends one step after its budget is spent.
 */
export const EVENT_SLICES_MAX = 8;

interface BudgetCheck {
  /** Each fails the current test: see restore_globals.ts. */
  readonly overruns: Error[];
  /** For the Workers that start from now on. */
  limits: object;
  /** The limits of each bundle as they were before a test changed them. */
  readonly defaults: WeakMap<object, object>;
}

const globals = globalThis as { budgetCheck?: BudgetCheck };
globals.budgetCheck ??= { overruns: [], limits: {}, defaults: new WeakMap() };

/** The tests share it with the bundles of the Worker. */
export const { budgetCheck } = globals;
