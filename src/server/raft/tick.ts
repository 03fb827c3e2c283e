/** What the passing of time triggers, and when it will next. */

import { isVoter } from './configuration.ts';
import { campaign } from './election.ts';
import { quiesceDeadlineMs } from './quiescence.ts';
import { quorumIndex } from './quorum.ts';
import { quorumReadDeadlineMs } from './quorum_read.ts';
import { broadcastHeartbeat, readRoundDueMs, waitingReadsDeadlineMs } from './read_index.ts';
import { commitSendDueMs } from './replication.ts';
import { becomeFollower, forgetLeader } from './roles.ts';
import { retrySnapshots } from './snapshots.ts';
import { canCampaign, hasLostLeadership, isLeader, type RaftState } from './state.ts';

/** A follower or candidate starts an election after an election timeout without a leader. */
export function tickElection(state: RaftState): void {
  if (state.quiescent || state.nowMs < electionDueMs(state)) return;
  if (canCampaign(state)) campaign(state);
  else if (state.leader !== null) forgetLeader(state);
}

/** The leader steps down without contact to a quorum (thesis §6.2), and else sends heartbeats. */
export function tickHeartbeat(state: RaftState): void {
  if (state.quiescent) return;
  if (state.nowMs >= checkQuorumDeadlineMs(state)) {
    becomeFollower(state, state.term, null);
    // Its own storage may have stalled. The heartbeats that the gate has held then restart the
    // followers' timers, so that nobody else would start an election for another timeout.
    state.electionDeadlineMs = state.nowMs;
    return;
  }
  if (state.progress.size === 0 || state.nowMs < state.heartbeatDueMs) return;
  retrySnapshots(state);
  broadcastHeartbeat(state);
}

/** When the next tick is due; null when the member can sleep until something arrives. */
export function deadlineMs(state: RaftState): number | null {
  const ofRole = isLeader(state) ? leaderDeadlineMs(state) : followerDeadlineMs(state);
  const due = Math.min(ofRole, quorumReadDeadlineMs(state));
  return Number.isFinite(due) ? due : null;
}

function leaderDeadlineMs(state: RaftState): number {
  if (state.quiescent) return Number.POSITIVE_INFINITY;
  const heartbeat = state.progress.size === 0 ? Number.POSITIVE_INFINITY : state.heartbeatDueMs;
  const transfer = state.transfer?.deadlineMs ?? Number.POSITIVE_INFINITY;
  const readRound = readRoundDueMs(state);
  return Math.min(
    heartbeat,
    transfer,
    commitDeadlineMs(state),
    readRound > state.nowMs ? readRound : Number.POSITIVE_INFINITY,
    checkQuorumDeadlineMs(state),
    quiesceDeadlineMs(state),
  );
}

function commitDeadlineMs(state: RaftState): number {
  let deadline = Number.POSITIVE_INFINITY;
  for (const progress of state.progress.values()) {
    deadline = Math.min(deadline, commitSendDueMs(state, progress) ?? deadline);
  }
  return deadline;
}

function followerDeadlineMs(state: RaftState): number {
  const watches = canCampaign(state) || state.leader !== null;
  // An election may wait for unapplied entries. A timer that stayed due would hold up their slices,
  // each of which brings a step anyway.
  const isTimed = watches && !state.quiescent && !state.isApplyBusy;
  const election = isTimed ? electionDueMs(state) : Number.POSITIVE_INFINITY;
  return Math.min(election, waitingReadsDeadlineMs(state));
}

/**
 * When the leader counts as silent, if this follower has just heard it and has nothing else to do;
 * otherwise null. Such a follower may leave its ticks to its next step, whenever that comes.
 */
export function idleUntilMs(state: RaftState): number | null {
  const { role, leader, log, nowMs, leaderSilentMs, quorumReads } = state;
  const follows = role === 'follower' && leader !== null && !state.removed && !state.quiescent;
  const isHeard = Number.isFinite(leaderSilentMs) && nowMs < leaderSilentMs;
  const isDone = log.applying === log.lastIndex && !state.isApplyBusy && quorumReads.length === 0;
  return follows && isHeard && isDone ? leaderSilentMs : null;
}

/** A leader that has restarted need not wait for the loss of a leader. */
function electionDueMs(state: RaftState): number {
  return hasLostLeadership(state) ? state.nowMs : state.electionDeadlineMs;
}

/** One election timeout after the last contact with a quorum; never for a lone voter. */
function checkQuorumDeadlineMs(state: RaftState): number {
  const heardMs = quorumIndex(state.config, (id) => {
    if (id === state.id) return Number.POSITIVE_INFINITY;
    return state.progress.get(id)?.lastContactMs ?? Number.NEGATIVE_INFINITY;
  });
  return heardMs + state.options.electionTimeoutMs;
}

/** A lone voter need not wait before its first election. */
export function isSingleton(state: RaftState): boolean {
  const { voters, votersOutgoing } = state.config;
  return voters.length + votersOutgoing.length === 1 && isVoter(state.config, state.id);
}
