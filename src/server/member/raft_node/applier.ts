import { limits } from '../../../shared/config.ts';
import { assert } from '../../../shared/lib/assert.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { contextOf } from '../../raft/conf_change_codec.ts';
import type { Input } from '../../raft/input.ts';
import { entryBytes } from '../../raft/log.ts';
import { type ConfState, type Entry, EntryKind, type SnapshotMeta } from '../../raft/message.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { touchesMembers } from '../../state/member_commands.ts';
import { type CommittedEntry, StateMachine } from '../../state/state_machine.ts';
import { isDatabaseError } from '../../state/store/guarded_store.ts';
import { matchesConfState } from './conf_state.ts';
import type { NodeOptions } from './node_options.ts';
import { StagedSnapshot, type StagingDisk } from './snapshot_receiver.ts';

type ApplierOptions = Pick<NodeOptions, 'isAttended' | 'onMembers' | 'onSlice' | 'stateMachine'>;

/** A defect keeps the member from applying an entry. A restart may not help. */
export class ApplyError extends Error {
  override readonly name = 'ApplyError';
}

/** An entry of the log as the state machine takes it. */
export function committedEntryOf({ index, term, kind, data }: Entry): CommittedEntry {
  const confChange = kind === EntryKind.confChange;
  return { index, term, data: confChange ? contextOf(data) : data, confChange };
}

/**
 * Moves this member's copy of the replicated state forward: applies committed entries in order, or
 * replaces the state by a complete snapshot.
 */
export class Applier {
  readonly #disk: StagingDisk;
  readonly #options: ApplierOptions;
  /** The configuration of the core. */
  readonly #confState: () => ConfState;
  #machine: StateMachine;
  #staging: StagedSnapshot;
  /** The applied index that was last reported to the core. */
  #reportedIndex = 0;
  /** Whether clients watch here, as last reported to the core. */
  #reportedWatchers = false;
  #reportedBusy = false;
  /** Committed entries that wait for the next slice. */
  #backlog: readonly Entry[] = [];
  /** What earlier batches have used of this slice. */
  #usedSlices = 0;
  /** The budget's total at which these batches pause, because of the flushes between them. */
  #pauseAt: number | null = null;
  #areMembersTouched = false;
  /** See {@link stalledMs}: the time of earlier entries, and when that of this one begins. */
  #stalledMs = 0;
  #stallsAtMs = Number.POSITIVE_INFINITY;

  constructor(disk: StagingDisk, options: ApplierOptions, confState: () => ConfState) {
    this.#disk = disk;
    this.#options = options;
    this.#confState = confState;
    this.#machine = new StateMachine(disk.state, options.stateMachine);
    this.#staging = new StagedSnapshot(disk);
  }

  get machine(): StateMachine {
    return this.#machine;
  }

  /** Whether entries wait for the next slice. */
  get isBusy(): boolean {
    return this.#backlog.length > 0;
  }

  /** How long single entries have held this instance up, in all. */
  stalledMs(nowMs: number): number {
    return this.#stalledMs + Math.max(0, nowMs - this.#stallsAtMs);
  }

  isStalled(nowMs: number): boolean {
    return nowMs > this.#stallsAtMs;
  }

  /**
   * Applies one slice of the backlog and of these further entries.
   * @param hasMore another batch follows without a pause, and gets the rest of this slice
   * @returns the results of those that had an effect
   */
  apply(further: readonly Entry[], nowMs: number, hasMore = false): ApplyResult[] {
    const entries = this.isBusy ? [...this.#backlog, ...further] : further;
    const { budget, appliedIndex: before } = this.#machine;
    const startAt = budget.total - this.#usedSlices;
    const pauseAt = this.#pauseAt ?? budget.total + limits.catchUpSlicesMax;
    const results: ApplyResult[] = [];
    for (const entry of entries) {
      if (budget.total >= Math.min(startAt + 1, pauseAt)) break;
      const result = this.#applyOne(entry);
      if (result !== null) {
        results.push(result);
        this.#areMembersTouched ||= touchesMembers(result.command.request);
      }
      if (this.#machine.isMidEntry) break;
    }
    const count = this.#machine.appliedIndex - before;
    this.#backlog = entries.slice(count);
    const goesOn = hasMore && !this.isBusy;
    this.#usedSlices = goesOn ? budget.total - startAt : 0;
    this.#pauseAt = goesOn ? pauseAt : null;
    if (count > 0 || !this.isBusy) this.#endStall(nowMs);
    else this.#stallsAtMs = Math.min(this.#stallsAtMs, nowMs + limits.stallGraceMs);
    // The core has the configuration of the last entry that it has handed out.
    if (this.#areMembersTouched && !this.isBusy) this.membersChanged();
    return results;
  }

  #applyOne(entry: Entry): ApplyResult | null {
    try {
      return this.#machine.apply(committedEntryOf(entry), this.#options.onSlice);
    } catch (cause) {
      if (isDatabaseError(cause)) throw cause;
      throw new ApplyError(`cannot apply entry ${entry.index}: ${messageOf(cause)}`, { cause });
    }
  }

  #endStall(nowMs: number): void {
    this.#stalledMs = this.stalledMs(nowMs);
    this.#stallsAtMs = Number.POSITIVE_INFINITY;
  }

  /** The list of members, or the details of one, may have changed. */
  membersChanged(): void {
    // The same entries change both. The member must not continue if they ever differ.
    const isSame = matchesConfState(this.#confState(), this.#machine.membership.all);
    assert(isSame, 'core and state machine disagree on members');
    this.#areMembersTouched = false;
    this.#options.onMembers?.();
  }

  /**
   * Adds inputs that tell the core what has changed: the applied index, whether entries wait, and
   * whether clients watch.
   */
  reportProgress(inputs: Input[]): void {
    const { appliedIndex } = this.#machine;
    this.#staging.dropUpTo(appliedIndex);
    if (appliedIndex > this.#reportedIndex) {
      this.#reportedIndex = appliedIndex;
      inputs.push({ type: 'applied', index: appliedIndex });
    }
    if (this.isBusy !== this.#reportedBusy) inputs.push({ type: 'applying', isBusy: this.isBusy });
    this.#reportedBusy = this.isBusy;
    const hasWatchers = this.#options.isAttended?.() ?? false;
    if (hasWatchers === this.#reportedWatchers) return;
    this.#reportedWatchers = hasWatchers;
    inputs.push({ type: 'attended', hasWatchers });
  }

  get lacksRoom(): boolean {
    return this.#staging.isRefusing;
  }

  /** Stages one chunk of a snapshot: see {@link StagedSnapshot.write}. */
  receiveChunk(...chunk: Parameters<StagedSnapshot['write']>): boolean {
    return this.#staging.write(...chunk);
  }

  /**
   * The inputs of a turn that can be passed to the core. A request to install a snapshot can only
   * if that snapshot is still the staged one in the turn that installs it.
   */
  accepted(inputs: readonly Input[]): Input[] {
    let bytes = 0;
    return inputs.filter((input) => {
      if (input.type !== 'message') return true;
      const { message } = input;
      if (message.type === 'snapshot') return this.#staging.isComplete(message);
      if (message.type !== 'append' || message.entries.length === 0) return true;
      const isFirst = bytes === 0;
      // Only committed entries count, because no quorum waits for those.
      for (const entry of message.entries) {
        if (entry.index <= message.commit) bytes += entryBytes(entry);
      }
      // A value is in both the log and the state until a later turn drops its segment. The
      // headroom cannot hold that for all the appends that the leader may have in flight.
      const fits = isFirst || bytes <= limits.appendBytesMax || !this.#machine.space().isFull;
      return fits && !this.#isMakingRoom;
    });
  }

  /**
   * A follower that is behind may still be emptying its database when the leader has room again.
   * It takes no entries until that work ends, which needs none. The leader sends them again.
   */
  get #isMakingRoom(): boolean {
    if (this.isBusy) return this.#machine.space().isFull;
    return this.#machine.compactionPending && !this.#machine.space().mayFree;
  }

  /** The snapshot of this transfer; null unless it is staged completely. */
  staged(transferId: string): SnapshotMeta | null {
    return this.#staging.staged(transferId);
  }

  /** The disk has replaced the state rows by the staged snapshot, which ends at `index`. */
  installed(index: number): void {
    this.#backlog = [];
    this.#machine.abandon();
    this.#staging = new StagedSnapshot(this.#disk);
    this.#machine = new StateMachine(this.#disk.state, this.#options.stateMachine);
    assert(this.#machine.appliedIndex === index, 'the installed state is not the one announced');
  }
}
