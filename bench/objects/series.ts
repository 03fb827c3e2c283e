import type { Run } from '../measure.ts';
import type { ObjectKind } from './population.ts';
import type { Via } from './transport.ts';

/** All runs of one kind with one number of connections, by one API. */
export interface ObjectsSeries {
  readonly via: Via;
  readonly kind: ObjectKind;
  readonly connections: number;
  readonly rounds: readonly (readonly ObjectsRun[])[];
}

export interface ObjectsRun extends Run {
  readonly generatorShare: number;
}
