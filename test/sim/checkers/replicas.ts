import type { ReplicaInstance } from '../edge/replica.ts';
import { holds } from '../violation.ts';
import type { StateChecker } from './state.ts';

/** The checker compares a replica key by key at the multiples of this index. */
const DEEP_CHECK_EVERY = 8;

/** S1, L8 and F8: a replica has the state of a member at its index, and that state is durable. */
export class ReplicaChecker {
  readonly #state: StateChecker;
  readonly #applied = new WeakMap<ReplicaInstance, number>();

  constructor(state: StateChecker) {
    this.#state = state;
  }

  stepped(instance: ReplicaInstance): void {
    const { name, node, disk, owner } = instance;
    const { appliedIndex } = node.machine;
    const before = this.#applied.get(instance) ?? 0;
    if (appliedIndex === before) return;
    holds(appliedIndex > before, 'L8', () => `${name} applied ${before} and is at ${appliedIndex}`);
    this.#applied.set(instance, appliedIndex);
    // The output gate holds back what a snapshot shows, until its rows are durable.
    const durable = Math.max(owner.durable.lastIndex, disk.live.snapshot.index);
    holds(appliedIndex <= durable || instance.state !== 'running', 'F8', () => {
      return `${name} has applied ${appliedIndex}, its durable log ends at ${durable}`;
    });
    if (appliedIndex % DEEP_CHECK_EVERY === 0) this.#state.deepCheck(name, node.machine, 'S7');
    else this.#state.checkMoment(name, node.machine);
  }
}
