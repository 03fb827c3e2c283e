import { limits } from '../../../shared/config.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';

/**
 * Moves the large values of existing keys after an upgrade, in bounded steps with pauses for other
 * work: to a table of their own, which takes less space. Earlier releases cannot open it, so an
 * announced downgrade moves them back.
 */
export class LargeValuesTask {
  readonly #environment: ReaderEnvironment;
  readonly #node: ReaderNode;
  #isRunning = false;
  #lacksRoom = false;

  constructor(environment: ReaderEnvironment, node: ReaderNode) {
    this.#environment = environment;
    this.#node = node;
  }

  applied({ command: { request } }: ApplyResult): void {
    const setsLevel = request.case === 'clusterVersionSet' || request.case === 'downgradeInfoSet';
    if (setsLevel || this.#lacksRoom) this.run();
  }

  restored(): void {
    this.run();
  }

  /** Starts or continues, if values are to be moved. */
  run(): void {
    if (this.#isRunning || !this.#isDue) return;
    const { machine } = this.#node;
    // The move to their own table frees space in the end, so it may use the headroom.
    this.#lacksRoom = this.#wanted ? !machine.space().mayFree : machine.space().isFull;
    if (this.#lacksRoom) return;
    this.#isRunning = true;
    const moved = this.#node.guard(() => {
      machine.moveLargeValues(this.#wanted);
      return true;
    });
    if (moved === null) return;
    this.#environment.nextSlice(() => {
      this.#isRunning = false;
      this.run();
    }, limits.movePauseMs);
  }

  /** Why the previous release cannot open the data yet, if a downgrade is announced; else null. */
  get obstacle(): string | null {
    if (this.#wanted || !this.#isDue) return null;
    if (this.#lacksRoom) return 'the database has no room for the previous format: delete keys';
    return 'waiting until the data is converted for the previous release';
  }

  get #isDue(): boolean {
    const { largeValues } = this.#node.machine;
    return largeValues.areMoving || largeValues.areSeparate !== this.#wanted;
  }

  /**
   * A new or restored cluster has no feature level until its leader has asked all members. Moving
   * the values back and forth meanwhile would gain nothing.
   */
  get #wanted(): boolean {
    const { machine } = this.#node;
    if (machine.version.downgradeTarget !== null) return machine.supports('largeValues');
    return machine.supports('largeValues') || machine.largeValues.areSeparate;
  }
}
