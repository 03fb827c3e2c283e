/** A condition that must become true after the faults end. */
export interface Goal {
  readonly invariant: string;
  /** Describes what is missing; null once the goal is reached. */
  readonly missing: () => string | null;
  /** The time that the goal may take in addition to the cluster's recovery. */
  readonly extraMs: number;
}

/** Clients of one kind. */
export interface Workload {
  start(): void;
  /** Runs after the faults have ended, before the goals are checked. */
  finish?(): Promise<void>;
  /** In order. */
  readonly goals: readonly Goal[];
}
