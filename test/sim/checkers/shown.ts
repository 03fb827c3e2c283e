import type { ServingInstance } from '../serving.ts';
import { holds } from '../violation.ts';

/**
 * R9: a member or a replica never serves a state older than one that it has served, across all its
 * instances. Users and their rights are part of the state, so they never go back either.
 */
export class ShownChecker {
  /** By object, the highest index from which a client got a response. */
  readonly #shown = new Map<string, number>();

  /** The instance serves a client from its current state. */
  answers(instance: ServingInstance): void {
    // The responses of a superseded instance reflect its own, older state.
    if (instance.state !== 'running') return;
    const { id, name, node } = instance;
    const { appliedIndex } = node.machine;
    const shown = this.#shown.get(id) ?? 0;
    holds(appliedIndex >= shown, 'R9', () => {
      return `${name} answers from index ${appliedIndex}, the member has shown ${shown}`;
    });
    // The platform withholds the response until the preceding rows are durable, so it may be lost.
    if (this.#isDurable(appliedIndex, instance)) this.#shown.set(id, appliedIndex);
  }

  #isDurable(index: number, { disk, owner }: ServingInstance): boolean {
    const image = owner.durable;
    if (image.lastIndex < index) return false;
    return image.snapshot.index > index || image.termAt(index) === disk.live.termAt(index);
  }
}
