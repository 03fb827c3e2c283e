/** Changes of role. Thesis figure 3.3, with the pre-candidate of §9.6. */
import { assert } from '../../shared/lib/assert.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import { isVoter, membersOf } from './configuration.ts';
import { EntryKind, type MemberId } from './message.ts';
import { Progress } from './progress.ts';
import { broadcastHeartbeat, failPendingReads, takeOverReads } from './read_index.ts';
import {
  armElectionTimer,
  isAlone,
  isHardStateDurable,
  isLeader,
  type RaftState,
} from './state.ts';

/** Follows `leader`, or waits for one if null, in `term`, which is the current or a later one. */
export function becomeFollower(state: RaftState, term: number, leader: MemberId | null): void {
  assert(term >= state.term, `term would fall from ${state.term} to ${term}`);
  const wasLeader = isLeader(state);
  if (term > state.term) {
    state.term = term;
    state.vote = null;
    state.reportedIndex = 0;
  }
  if (wasLeader) leaveLeadership(state);
  state.role = 'follower';
  state.leader = leader;
  state.votes.clear();
  state.quiescent = false;
  if (leader !== null) state.leaderLastContactMs = state.nowMs;
  // A higher term alone does not postpone our own election, only a message of a leader or a vote.
  if (wasLeader || leader !== null) armElectionTimer(state);
}

/** Starts a pre-vote, which changes nothing durable. */
export function becomePreCandidate(state: RaftState): void {
  assert(!isLeader(state), 'a leader does not campaign');
  state.role = 'preCandidate';
  state.leader = null;
  state.quiescent = false;
  startPoll(state);
}

/** Starts a new term with a vote for ourselves, which counts once it is durable. */
export function becomeCandidate(state: RaftState): void {
  assert(!isLeader(state), 'a leader does not campaign');
  state.role = 'candidate';
  state.leader = null;
  state.quiescent = false;
  state.term++;
  state.vote = null;
  state.reportedIndex = 0;
  castVote(state, state.id);
  startPoll(state);
}

/**
 * Takes the leadership, with an empty entry that opens the term: only such entries count (§3.6.2).
 */
export function becomeLeader(state: RaftState): void {
  assert(state.role === 'candidate', 'only a candidate becomes leader');
  assert(state.vote === state.id, 'a leader has voted for itself');
  // A lone member sends nothing, and commits only entries that are durable after its vote.
  assert(
    isAlone(state) || isHardStateDurable(state),
    'a leader speaks for a term that a crash could make it forget',
  );
  state.role = 'leader';
  state.leader = state.id;
  state.votes.clear();
  state.busyMs = state.nowMs;
  state.leaderSilentMs = Number.POSITIVE_INFINITY;
  const { log } = state;
  for (const id of membersOf(state.config)) {
    if (id !== state.id) state.progress.set(id, new Progress(log.lastIndex + 1, state.nowMs));
  }
  // Any entry up to here may be a configuration change that is not emitted yet (M2).
  state.pendingConfIndex = log.lastIndex;
  const index = log.lastIndex + 1;
  state.openingIndex = index;
  log.append([{ index, term: state.term, kind: EntryKind.normal, data: EMPTY_BYTES }]);
  takeOverReads(state);
  broadcastHeartbeat(state);
}

/** At most one vote in a term (E2). */
export function castVote(state: RaftState, candidate: MemberId): void {
  assert(
    state.vote === null || state.vote === candidate,
    `second vote in term ${state.term}: ${candidate} after ${state.vote}`,
  );
  state.vote = candidate;
}

/** A learner has lost its leader. It cannot campaign, so it waits for the next one. */
export function forgetLeader(state: RaftState): void {
  assert(!isVoter(state.config, state.id), 'a voter campaigns instead');
  state.leader = null;
}

function startPoll(state: RaftState): void {
  state.votes.clear();
  state.votes.set(state.id, true);
  armElectionTimer(state);
}

function leaveLeadership(state: RaftState): void {
  failPendingReads(state);
  state.progress.clear();
  state.transfer = null;
  state.uncommitted = [];
  state.uncommittedBytes = 0;
}
