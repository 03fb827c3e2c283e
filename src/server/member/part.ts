import type { TaskName } from '../../shared/config/tasks.ts';
import type { SoftState } from '../raft/ready.ts';
import type { ApplyResult } from '../state/apply_result.ts';
import type { Change } from '../state/mvcc/change.ts';

/** Work that has a time. config/tasks.ts says at which member it runs, and how late it may be. */
export interface Task {
  /**
   * When the task must next run, by the wall clock; 0: now; null: it has no work. That clock may
   * jump back, so a task that is not worth a wake counts its pauses by `nowMs`.
   * @param isExact false: an earlier time will do. The scheduler asks so after every write.
   */
  nextMs(isExact: boolean): number | null;
  /**
   * Does what is due, or puts it off within the slack. The scheduler does not call it again before
   * its promise has settled. Absent if an awake cluster is all that the task needs.
   */
  run?(): void | Promise<void>;
}

/** A part of a member or a replica. It gets those events of the node for which it has a method. */
export interface Part {
  readonly tasks?: { readonly [name in TaskName]?: Task };
  /** Called for each applied command, in order. */
  applied?(result: ApplyResult): void;
  /** Called before that with the changes of each slice of a long command but the last. */
  sliceApplied?(changes: readonly Change[]): void;
  /** A snapshot has replaced the state. */
  restored?(): void;
  membersChanged?(): void;
  softStateChanged?(state: SoftState): void;
  /** This member has become the leader. Its state may still lag behind its log. */
  promoted?(): void;
  /** The ticks stop, and the platform may evict the object: saves what the next instance needs. */
  suspend?(): void;
  /** The ticks begin again. */
  resume?(): void;
}
