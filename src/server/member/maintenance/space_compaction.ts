import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import type { MemberEnvironment } from '../environment.ts';
import type { Node } from '../raft_node/node.ts';
import type { CompactionTask } from './compaction_task.ts';
import { compactAsLeader } from './own_commands.ts';

/** Where the current step of growth began. */
interface Mark {
  readonly revision: number;
  /** The least size since then. */
  bytes: number;
}

/**
 * Compacts to make room. Each time the state has grown by a step, the leader discards the versions
 * from before that step. A retention in time or in revisions cannot know how large the values are,
 * and needs a timer; this rule acts only after a write, so it wakes no cluster.
 */
export class SpaceCompactor {
  readonly #environment: MemberEnvironment;
  readonly #node: Node;
  readonly #rows: CompactionTask;
  /** Read at the first write. */
  #mark: Mark | null = null;
  #stepBytes: number | null = null;
  /** The size at the last write, if a reader held compacted versions then; else 0. */
  #heldBytes = 0;
  #isCompacting = false;

  /** null for a cluster that keeps its versions, or has a retention. */
  static of(
    environment: MemberEnvironment,
    node: Node,
    rows: CompactionTask,
  ): SpaceCompactor | null {
    const { definition, hasRetention } = environment.config;
    return definition?.compacts && !hasRetention
      ? new SpaceCompactor(environment, node, rows)
      : null;
  }

  private constructor(environment: MemberEnvironment, node: Node, rows: CompactionTask) {
    this.#environment = environment;
    this.#node = node;
    this.#rows = rows;
  }

  /** A command has been applied. */
  applied({ error }: ApplyResult): void {
    const { soft, machine } = this.#node;
    if (error || soft.role !== 'leader' || this.#isCompacting) return;
    this.#mark ??= this.#savedMark();
    const [mark, size] = [this.#mark, machine.sizeBytes];
    // Versions that a reader holds neither shorten a step, nor prolong it when they are removed.
    mark.bytes = Math.min(mark.bytes - Math.max(0, this.#heldBytes - size), size);
    this.#heldBytes = machine.isCompactionHeld ? size : 0;
    if (!machine.isCompactionHeld) this.#stepBytes = null;
    this.#stepBytes ??= this.#stepAfter(mark.bytes);
    if (size < mark.bytes + this.#stepBytes) return;
    this.#isCompacting = true;
    // Not now: the node is in the middle of a turn.
    this.#environment.setTimer(() => inBackground(this.#compact(mark)), 0);
  }

  /** A third of the free space leaves room for the step that stays, and for writes meanwhile. */
  #stepAfter(bytes: number): number {
    const free = this.#environment.config.quotaBackendBytes - bytes;
    // A compaction reads all rows, so a large cluster takes larger steps.
    const usual = Math.max(limits.compactionStepBytes, bytes / 4);
    return Math.max(limits.compactionStepBytesMin, Math.min(usual, free / 3));
  }

  #savedMark(): Mark {
    const saved = this.#environment.disk.loadValue('compactionMark');
    return saved === null ? { revision: 0, bytes: 0 } : JSON.parse(textOf(saved));
  }

  async #compact({ revision: due }: Mark): Promise<void> {
    const [environment, node] = [this.#environment, this.#node];
    const { revision, compactRevision, sizeBytes } = node.machine;
    try {
      // A restore may have taken the revisions back.
      if (due > Math.max(0, compactRevision) && due <= revision) {
        await compactAsLeader(environment, node, due);
        node.guard(() => node.machine.flush());
        await this.#rows.runUnlessHeld();
      }
      const mark = { revision, bytes: Math.min(sizeBytes, node.machine.sizeBytes) };
      this.#mark = mark;
      this.#heldBytes = 0;
      node.guard(() => environment.disk.saveValue('compactionMark', utf8(JSON.stringify(mark))));
    } catch (error) {
      // The next write retries.
      environment.log('warn', `cannot compact revision ${due} to make room: ${String(error)}`);
    }
    this.#isCompacting = false;
  }
}
