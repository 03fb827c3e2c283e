import type { LoadGenerator } from '../load.ts';
import type { ScaleOptions } from '../options.ts';
import type { System } from '../system.ts';

/** The environment of a measurement at scale. */
export interface Scale extends ScaleOptions {
  readonly system: System;
  /** The current process of a member, which changes with a restart. */
  readonly processOf: (name: string) => number | null;
  readonly generator: LoadGenerator;
  readonly signal: AbortSignal;
  readonly progress: (text: string) => void;
}
