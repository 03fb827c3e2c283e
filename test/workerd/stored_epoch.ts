import { Scratch } from './scratch.ts';

/** The epoch that the member's next instance would load. Its log may only imply it. */
export function storedEpoch(storage: DurableObjectStorage): number {
  return new Scratch(storage).disk().load().epoch;
}
