/** Configuration changes: members apply them when committed, and the leader completes them. */
import { assert } from '../../shared/lib/assert.ts';
import { decodeConfChange, LEAVE_JOINT } from './conf_change_codec.ts';
import type { ConfChange } from './configuration.ts';
import {
  ConfChangeError,
  changeConfState,
  isJoint,
  isLeaveJoint,
  membersOf,
  validateConfState,
} from './configuration.ts';
import { type ConfState, type Entry, EntryKind } from './message.ts';
import { Progress } from './progress.ts';
import { appendEntry } from './replication.ts';
import { hasCommittedInTerm, isLeader, type RaftState, switchToConfig } from './state.ts';

/**
 * Emits committed entries for the state machine. A configuration change among them takes effect
 * here.
 * @returns whether the configuration changed, so that quorums must be counted again
 */
export function emitCommitted(state: RaftState): boolean {
  const { log } = state;
  if (state.isApplyBusy || log.applying === log.commit) return false;
  const entries = log.nextCommitted(state.options.applyBytesMax);
  state.ready.apply(entries);
  let changed = false;
  for (const entry of entries) {
    if (entry.kind === EntryKind.confChange) changed = applyConfChange(state, entry) || changed;
  }
  return changed;
}

/**
 * Whether the leader may append this change: never two unapplied ones (M2), never before it has
 * committed an entry of its term (the 2015 erratum on single-server changes), and only a valid one.
 */
export function mayProposeConfChange(state: RaftState, change: ConfChange): boolean {
  if (!hasCommittedInTerm(state)) return false;
  if (state.pendingConfIndex > state.log.applying) return false;
  if (isJoint(state.config) !== isLeaveJoint(change)) return false;
  return changedConf(state.config, change) !== null;
}

/** The leader ends a joint phase that has `autoLeave`, even one that an earlier leader began. */
export function maybeLeaveJoint(state: RaftState): void {
  const due = isJoint(state.config) && state.config.autoLeave;
  if (!due || !mayProposeConfChange(state, { transition: 'auto', changes: [] })) return;
  appendConfChange(state, LEAVE_JOINT);
}

/** Appends a change that {@link mayProposeConfChange} allows. */
export function appendConfChange(state: RaftState, data: Uint8Array): void {
  assert(state.pendingConfIndex <= state.log.applying, 'two changes of configuration at once');
  appendEntry(state, EntryKind.confChange, data);
  state.pendingConfIndex = state.log.lastIndex;
}

/**
 * Whether a configuration change may be among the entries up to the index that are not emitted yet.
 * It reads one batch of them at most.
 */
export function holdsConfChange({ log, options }: RaftState, index: number): boolean {
  const entries = log.slice(log.applying + 1, index + 1, options.applyBytesMax);
  if (log.applying + entries.length < index) return true;
  return entries.some(({ kind }) => kind === EntryKind.confChange);
}

/** Drops configurations that no future snapshot can need. */
export function pruneConfigHistory(state: RaftState): void {
  const { compactedIndex } = state.log;
  while ((state.configHistory[1]?.index ?? Number.POSITIVE_INFINITY) <= compactedIndex) {
    state.configHistory.shift();
  }
}

function applyConfChange(state: RaftState, entry: Entry): boolean {
  // Every member ignores a change that does not fit. The leader validated it, so such an entry can
  // only come from a release with other rules.
  const config = changedConf(state.config, decodeConfChange(entry.data));
  if (config === null) return false;
  const fault = validateConfState(config);
  assert(fault === null, `configuration after entry ${entry.index}: ${fault}`);
  switchToConfig(state, config);
  state.configHistory.push({ index: entry.index, confState: config });
  if (isLeader(state)) adjustProgress(state);
  return true;
}

function changedConf(config: ConfState, change: ConfChange): ConfState | null {
  try {
    return changeConfState(config, change);
  } catch (error) {
    if (error instanceof ConfChangeError) return null;
    throw error;
  }
}

function adjustProgress(state: RaftState): void {
  const peers = membersOf(state.config).filter((id) => id !== state.id);
  for (const id of [...state.progress.keys()]) {
    if (!peers.includes(id)) state.progress.delete(id);
  }
  for (const id of peers) {
    if (state.progress.has(id)) continue;
    state.progress.set(id, new Progress(state.log.lastIndex + 1, state.nowMs));
  }
  const { transfer } = state;
  if (transfer !== null && !state.progress.has(transfer.to)) state.transfer = null;
}
