import { longApplyLimits } from '../../../shared/config/long_apply.ts';
import { assert } from '../../../shared/lib/assert.ts';
import { contextOf } from '../../raft/conf_change_codec.ts';
import type { Input } from '../../raft/input.ts';
import { type ConfState, type Entry, EntryKind, type SnapshotMeta } from '../../raft/message.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { touchesMembers } from '../../state/member_commands.ts';
import { type CommittedEntry, StateMachine } from '../../state/state_machine.ts';
import type { TableStore } from '../../state/store/table_store.ts';
import { matchesConfState } from './conf_state.ts';
import type { NodeOptions } from './node_options.ts';
import { StagedSnapshot } from './snapshot_receiver.ts';

type ApplierOptions = Pick<NodeOptions, 'isAttended' | 'onMembers' | 'stateMachine'>;

function longApplyMs(keys: number): number {
  return keys < longApplyLimits.keysMin ? 0 : Math.ceil(keys * longApplyLimits.keyMs);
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
  readonly #store: TableStore;
  readonly #options: ApplierOptions;
  /** The configuration of the core. */
  readonly #confState: () => ConfState;
  #machine: StateMachine;
  #staging: StagedSnapshot;
  /** The applied index that was last reported to the core. */
  #reportedIndex = 0;
  /** Whether clients watch here, as last reported to the core. */
  #reportedWatchers = false;
  /** The keys that entries have deleted since the last report. */
  #deletedKeys = 0;
  #reportedMs = 0;

  constructor(store: TableStore, options: ApplierOptions, confState: () => ConfState) {
    this.#store = store;
    this.#options = options;
    this.#confState = confState;
    this.#machine = new StateMachine(store, options.stateMachine);
    this.#staging = new StagedSnapshot(store);
  }

  get machine(): StateMachine {
    return this.#machine;
  }

  /** Applies the entries. Returns the results of those that had an effect. */
  apply(entries: readonly Entry[]): ApplyResult[] {
    const results: ApplyResult[] = [];
    let membersTouched = false;
    for (const entry of entries) {
      const { keyCount } = this.#machine;
      const result = this.#machine.apply(committedEntryOf(entry));
      if (result === null) continue;
      results.push(result);
      this.#deletedKeys += Math.max(0, keyCount - this.#machine.keyCount);
      membersTouched ||= touchesMembers(result.command.request);
    }
    if (membersTouched) this.membersChanged();
    return results;
  }

  /** How long a member may be busy applying these entries; 0 unless it is long. */
  applyMs(entries: readonly Entry[]): number {
    if (this.#machine.keyCount < longApplyLimits.keysMin) return 0;
    const commands = entries.filter(({ kind }) => kind === EntryKind.normal);
    const keys = commands.reduce((n, { data }) => n + this.#machine.deletionCount(data), 0);
    // Ranges may overlap, and a leader that has failed must not get many times the allowance.
    return longApplyMs(Math.min(keys, this.#machine.keyCount));
  }

  /** The list of members, or the details of one, may have changed. */
  membersChanged(): void {
    // The same entries change both. The member must not continue if they ever differ.
    const isSame = matchesConfState(this.#confState(), this.#machine.membership.all);
    assert(isSame, 'core and state machine disagree on members');
    this.#options.onMembers?.();
  }

  /**
   * Adds inputs that tell the core what has changed: the applied index, whether that took long, and
   * whether clients watch.
   */
  reportProgress(inputs: Input[], nowMs: number): void {
    const { appliedIndex } = this.#machine;
    if (appliedIndex > this.#reportedIndex) {
      this.#reportedIndex = appliedIndex;
      inputs.push({ type: 'applied', index: appliedIndex });
    }
    const estimatedMs = longApplyMs(this.#deletedKeys);
    const ms = Math.max(estimatedMs, longApplyLimits.peersSlower * (nowMs - this.#reportedMs));
    this.#deletedKeys = 0;
    this.#reportedMs = nowMs;
    // First, because the other inputs have waited for the apply.
    if (estimatedMs > 0) inputs.unshift({ type: 'longApply', ms });
    const hasWatchers = this.#options.isAttended?.() ?? false;
    if (hasWatchers === this.#reportedWatchers) return;
    this.#reportedWatchers = hasWatchers;
    inputs.push({ type: 'attended', hasWatchers });
  }

  /** Stages one chunk of a snapshot. Returns false if it does not continue the staged ones. */
  receiveChunk(transferId: string, sequence: number, chunk: Uint8Array): boolean {
    return this.#staging.write(transferId, sequence, chunk);
  }

  /**
   * Whether the input can be passed to the core. A request to install a snapshot can only if that
   * snapshot is still the staged one in the turn that installs it.
   */
  isInstallable(input: Input): boolean {
    if (input.type !== 'message' || input.message.type !== 'snapshot') return true;
    return this.#staging.isComplete(input.message);
  }

  /** The snapshot of this transfer; null unless it is staged completely. */
  staged(transferId: string): SnapshotMeta | null {
    return this.#staging.staged(transferId);
  }

  /** The disk has replaced the state rows by the staged snapshot, which ends at `index`. */
  installed(index: number): void {
    this.#staging = new StagedSnapshot(this.#store);
    this.#machine = new StateMachine(this.#store, this.#options.stateMachine);
    assert(this.#machine.appliedIndex === index, 'the installed state is not the one announced');
  }
}
