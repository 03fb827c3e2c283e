import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import type { AutoCompactionPlan } from '../config/auto_compaction_plan.ts';
import type { MemberEnvironment, TimedTask } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';
import { type CompactionSchedule, compactionSchedule } from './compaction_schedule.ts';
import { compactAsLeader } from './own_commands.ts';

/**
 * Compacts automatically. Only the leader compacts, but every member samples revisions, so a new
 * leader continues with its own samples. They are saved when the cluster falls asleep, because the
 * platform may evict the member.
 */
export class AutoCompactor implements TimedTask {
  readonly mayWait = true;
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #schedule: CompactionSchedule;
  #isCompacting = false;

  constructor(environment: MemberEnvironment, node: Node, plan: AutoCompactionPlan) {
    this.#environment = environment;
    this.#node = node;
    const nowMs = environment.nowMs();
    const bytes = environment.disk.loadValue('compactionSamples');
    const saved = bytes && JSON.parse(textOf(bytes));
    const ageMs = saved === null ? 0 : Math.max(0, environment.wallClockMs() - saved.atMs);
    this.#schedule = compactionSchedule(plan, nowMs - ageMs, node.machine.revision, saved);
  }

  tick(): void {
    const nowMs = this.#environment.nowMs();
    if (nowMs < this.#schedule.nextSampleMs || this.#isCompacting) return;
    const isLeader = this.#node.soft.role === 'leader';
    const due = this.#schedule.sample(nowMs, this.#node.machine.revision, isLeader);
    if (due !== null) void this.#compact(due);
  }

  sleep(): number | null {
    // A brief wake has no tick, and its revision must not count for the samples missed before it.
    this.tick();
    const nowMs = this.#environment.nowMs();
    const atMs = this.#environment.wallClockMs();
    const dueMs = this.#schedule.sleep(nowMs, this.#node.machine.revision);
    const saved = JSON.stringify({ atMs, ...this.#schedule.save(nowMs) });
    this.#environment.disk.saveValue('compactionSamples', utf8(saved));
    return dueMs === null || this.#node.soft.role !== 'leader' ? null : atMs + dueMs - nowMs;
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
