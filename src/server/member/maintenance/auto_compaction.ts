import { inBackground } from '../../../shared/lib/background.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import type { AutoCompactionPlan } from '../../settings/auto_compaction_plan.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Part } from '../part.ts';
import type { Node } from '../raft_node/node.ts';
import { type CompactionSchedule, compactionSchedule } from './compaction_schedule.ts';
import { compactAsLeader } from './own_commands.ts';

/**
 * Compacts automatically. Only the leader compacts, but every member samples revisions, so a new
 * leader continues with its own samples. They are saved when the cluster falls asleep, because the
 * platform may evict the member.
 */
export class AutoCompactor implements Part {
  readonly tasks = {
    revisionSample: { nextMs: () => 0, run: () => this.#sample() },
    // The sample of that time compacts.
    compaction: { nextMs: () => this.#dueMs },
  };
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #schedule: CompactionSchedule;
  readonly #plan: string;
  /** The last entry of a lone member's earlier instances. Its own clock gave their times. */
  readonly #replayedIndex: number;
  #isCompacting = false;

  constructor(environment: MemberEnvironment, node: Node, plan: AutoCompactionPlan) {
    this.#environment = environment;
    this.#node = node;
    const nowMs = environment.nowMs();
    const bytes = environment.disk.loadValue('compactionSamples');
    const row = bytes && JSON.parse(textOf(bytes));
    this.#plan = JSON.stringify(plan);
    // The ages of the samples follow from the retention under which they were taken.
    const saved = row?.plan === this.#plan ? row : null;
    const ageMs = saved === null ? 0 : Math.max(0, environment.wallClockMs() - saved.atMs);
    this.#schedule = compactionSchedule(plan, nowMs - ageMs, node.machine.revision, saved);
    this.#replayedIndex = node.isAlone ? node.shownIndex : 0;
  }

  /**
   * A reset before the sleep loses the samples of that wake. A lone member may start again only
   * when they are due, so it takes them from its log. One with peers starts within seconds.
   */
  applied({ index, command, revision }: ApplyResult): void {
    if (index > this.#replayedIndex) return;
    const ageMs = Math.max(0, this.#environment.wallClockMs() - Number(command.timeMs));
    const atMs = this.#environment.nowMs() - ageMs;
    if (atMs >= this.#schedule.nextSampleMs) this.#schedule.sample(atMs, revision, false);
    this.#schedule.reached?.(revision);
  }

  #sample(): void {
    const nowMs = this.#environment.nowMs();
    if (nowMs < this.#schedule.nextSampleMs || this.#isCompacting) return;
    const isLeader = this.#node.soft.role === 'leader';
    const due = this.#schedule.sample(nowMs, this.#node.machine.revision, isLeader);
    if (due !== null) inBackground(this.#compact(due));
  }

  get #dueMs(): number | null {
    const dueMs = this.#schedule.dueMs(this.#node.machine.revision);
    if (dueMs === null) return null;
    return this.#environment.wallClockMs() + dueMs - this.#environment.nowMs();
  }

  suspend(): void {
    // The revision of this wake must not count for samples that were due before it.
    this.#sample();
    const environment = this.#environment;
    this.#schedule.reached?.(this.#node.machine.revision);
    const saved = JSON.stringify({
      atMs: environment.wallClockMs(),
      plan: this.#plan,
      ...this.#schedule.saved(environment.nowMs()),
    });
    environment.disk.saveValue('compactionSamples', utf8(saved));
  }

  async #compact(revision: number): Promise<void> {
    const environment = this.#environment;
    this.#isCompacting = true;
    try {
      await compactAsLeader(environment, this.#node, revision);
      environment.log('info', `compacted revision ${revision} automatically`);
      this.#schedule.compacted(environment.nowMs(), revision);
    } catch (error) {
      // The next sample retries.
      environment.log(
        'warn',
        `cannot compact revision ${revision} automatically: ${String(error)}`,
      );
    }
    this.#isCompacting = false;
  }
}
