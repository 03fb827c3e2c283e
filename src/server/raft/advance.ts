/** The end of a step: what follows from all of its inputs, decided and sent once. */

import { emitCommitted, maybeLeaveJoint } from './conf_change.ts';
import { advanceTransfer, transferIfRemoved } from './leader_transfer.ts';
import { advanceHeldProposals } from './propose.ts';
import { maybeQuiesce, prolongForRead } from './quiescence.ts';
import { advanceQuorumReads, readWithoutLeader } from './quorum_read.ts';
import { advanceReads, forwardReads } from './read_index.ts';
import type { HardState, PersistBatch, SoftState } from './ready.ts';
import { broadcastAppend, maybeCommit } from './replication.ts';
import { isLeader, type RaftState } from './state.ts';
import { tickElection, tickHeartbeat } from './tick.ts';

/** Commits, applies, checks deadlines, answers reads, replicates. Each part sees the one before. */
export function advance(state: RaftState): void {
  advanceHeldProposals(state);
  advanceCommit(state);
  advanceQuorumReads(state);
  if (isLeader(state)) tickHeartbeat(state);
  else tickElection(state);
  if (isLeader(state)) advanceLeader(state);
  if (isLeader(state)) return;
  forwardReads(state);
  readWithoutLeader(state);
}

/** The rows that this step must write; null when nothing durable has changed. */
export function takeBatch(state: RaftState): PersistBatch | null {
  const hardState = changedHardState(state);
  const snapshot = state.ready.takeInstall();
  if (hardState === null && snapshot === null && state.log.unstableCount === 0) return null;
  const sequence = ++state.batchSequence;
  if (hardState !== null) {
    state.hardStateSaved = hardState;
    state.hardStateSequence = sequence;
  }
  const entries = state.log.takeUnstable(sequence);
  return { sequence, hardState, entries, snapshot, commit: state.log.commit };
}

/** Role, leader and term, if they have changed since the last report. */
export function takeSoftState(state: RaftState): SoftState | null {
  const { role, leader, term, softStateReported: told } = state;
  if (told !== null && told.role === role && told.leader === leader && told.term === term) {
    return null;
  }
  state.softStateReported = { role, leader, term };
  return state.softStateReported;
}

/** Repeats until nothing moves: a configuration change may shrink the quorum and commit more. */
function advanceCommit(state: RaftState): void {
  do {
    if (isLeader(state)) maybeCommit(state);
  } while (emitCommitted(state));
}

function advanceLeader(state: RaftState): void {
  maybeLeaveJoint(state);
  if (state.pendingReads.length > 0) prolongForRead(state);
  advanceReads(state);
  maybeQuiesce(state);
  transferIfRemoved(state);
  broadcastAppend(state);
  advanceTransfer(state);
}

function changedHardState(state: RaftState): HardState | null {
  const { term, vote, hardStateSaved: saved } = state;
  return saved.term === term && saved.vote === vote ? null : { term, vote };
}
