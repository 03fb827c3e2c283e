import { REPEAT_MS_MAX } from '../../../shared/api/idempotency.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';

/** Far less than the time in which a busy cluster fills its idempotency record. */
const SAMPLE_MS = 100;

/**
 * Finds a revision that the store had some time ago. The sender of a repeat needs one from before
 * its first attempt, and a new client has seen none: see `revisionBefore` in api/idempotency.ts.
 * It compares only readings of this member's clock, so it allows any skew between members.
 */
export class EarlierRevisions {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  /** Oldest first. They use the clock that no timer holds back. */
  readonly #samples: { readonly atMs: number; readonly revision: number }[] = [];
  #cancelTimer: (() => void) | null = null;
  #sampledMs = Number.NEGATIVE_INFINITY;

  constructor(environment: MemberEnvironment, node: Node) {
    this.#environment = environment;
    this.#node = node;
  }

  /** The member has applied a write with an idempotency key. Only those displace other keys. */
  applied({ command }: ApplyResult): void {
    if (!command.idempotency || this.#cancelTimer !== null || this.#isAlone) return;
    // An instance that starts asleep applies its last entries again, and must not stay billed.
    // Nor must a resting follower, so only a sample that follows another one waits.
    const leftMs = this.#sampledMs + SAMPLE_MS - this.#environment.nowMs();
    const delayMs = this.#node.isQuiescent ? 0 : Math.max(0, leftMs);
    this.#cancelTimer = this.#environment.setTimer(
      () => this.#node.guard(() => this.#sample()),
      delayMs,
    );
  }

  suspend(): void {
    if (this.#cancelTimer !== null) this.#sample();
  }

  /** A revision that was committed at least so long ago; 0 if the member knows none. */
  before(agoMs: number): number {
    const environment = this.#environment;
    // The record has the times of the proposers. Those of a lone member outlast its restart.
    if (this.#isAlone) return this.#node.machine.keyedRevisionAt(environment.wallClockMs() - agoMs);
    const untilMs = environment.databaseClockMs() - agoMs;
    return this.#samples.findLast(({ atMs }) => atMs <= untilMs)?.revision ?? 0;
  }

  get #isAlone(): boolean {
    return this.#node.machine.membership.all.length === 1;
  }

  #sample(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#sampledMs = this.#environment.nowMs();
    const { revision } = this.#node.machine;
    const count = this.#samples.push({ atMs: this.#environment.databaseClockMs(), revision });
    if (count > REPEAT_MS_MAX / SAMPLE_MS) this.#samples.shift();
  }
}
