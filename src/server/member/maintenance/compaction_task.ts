import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { ReaderEnvironment, ReaderNode } from '../raft_node/reader_node.ts';

/** The interval at which a paused compaction checks whether it may continue. */
const WAIT_MS = 250;

/**
 * Removes the rows of compacted versions in bounded slices, with pauses for other work. It has no
 * timer while there is nothing to remove.
 */
export class CompactionTask {
  readonly #environment: ReaderEnvironment;
  readonly #node: ReaderNode;
  #running: Promise<void> | null = null;
  readonly #onHeld: (() => void)[] = [];

  constructor(environment: ReaderEnvironment, node: ReaderNode) {
    this.#environment = environment;
    this.#node = node;
  }

  applied({ command }: ApplyResult): void {
    if (command.request.case === 'compaction') inBackground(this.run());
  }

  restored(): void {
    inBackground(this.run());
  }

  /** Starts or continues. Resolves when no row of a compacted version is left. */
  run(): Promise<void> {
    this.#running ??= this.#remove().finally(() => {
      this.#running = null;
    });
    return this.#running;
  }

  /** Like {@link run}, but also resolves when a reader holds the removal up. */
  runUnlessHeld(): Promise<void> {
    return new Promise((resolve) => {
      this.#onHeld.push(resolve);
      inBackground(this.run().then(() => this.#release()));
    });
  }

  #release(): void {
    for (const resolve of this.#onHeld.splice(0)) resolve();
  }

  async #remove(): Promise<void> {
    const node = this.#node;
    while (node.machine.compactionPending) {
      // Compaction pauses while a snapshot or a hash reads the rows that it would remove.
      const isMore = node.guard(() => node.machine.compactSlice());
      if (isMore === null || !node.machine.compactionPending) return;
      if (!isMore) this.#release();
      const pauseMs = isMore ? limits.compactionPauseMs : WAIT_MS;
      await new Promise<void>((resolve) => this.#environment.nextSlice(resolve, pauseMs));
    }
  }
}
