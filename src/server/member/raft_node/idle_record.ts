import { restartLimits } from '../../../shared/config/restart.ts';
import type { SoftState } from '../../raft/ready.ts';
import type { MemberDisk } from '../node_environment.ts';

/**
 * Writes two facts to rows of their own once nothing has been applied for a while. Under load
 * neither is written.
 *
 *  - The commit index. Each row of the log carries that of its time, so no row tells that the last
 *    entries are committed. With it, a member that restarts alone, or wakes from sleep, knows that
 *    it may serve its whole log.
 *  - The leader of the term. With it, the next instance forwards requests at once, or takes the
 *    leadership again, without waiting for an election timeout.
 */
export class IdleRecord {
  readonly #disk: Pick<MemberDisk, 'saveCommit' | 'saveLeader'>;
  readonly #idleMs: number;
  #recorded = 0;
  #applied = 0;
  #sinceMs = 0;
  #leaderTerm = 0;

  /** @param quiesceAfterMs the idle time after which the member may sleep; 0: it never does */
  constructor(disk: Pick<MemberDisk, 'saveCommit' | 'saveLeader'>, quiesceAfterMs: number) {
    this.#disk = disk;
    const { commitRecordMs } = restartLimits;
    this.#idleMs =
      quiesceAfterMs > 0 ? Math.min(commitRecordMs, quiesceAfterMs / 2) : commitRecordMs;
  }

  /** The record of a sleep has this leader. It is the same row, which must not be replaced. */
  leaderRecorded({ leader, term }: SoftState): void {
    if (leader !== null) this.#leaderTerm = term;
  }

  /** The member sleeps or has a write in flight, whose response would wait for these rows. */
  postpone(): void {
    this.#applied = -1;
  }

  /** Called in every turn, also in those of heartbeats. */
  look(applied: number, { leader, term }: SoftState, nowMs: number): void {
    const isNewLeader = leader !== null && term !== this.#leaderTerm;
    if (applied === this.#recorded && !isNewLeader) return;
    if (applied !== this.#applied) {
      this.#applied = applied;
      this.#sinceMs = nowMs;
      return;
    }
    if (nowMs < this.#sinceMs + this.#idleMs) return;
    if (applied !== this.#recorded) this.#disk.saveCommit(applied);
    this.#recorded = applied;
    if (!isNewLeader) return;
    this.#leaderTerm = term;
    this.#disk.saveLeader({ term, leader });
  }
}
