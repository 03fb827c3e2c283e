/** The follower's side of replication (thesis §3.5, §3.6). */
import { assert } from '../../shared/lib/assert.ts';
import type { AppendReply, AppendRequest, CommitNotice, Entry, MemberId } from './message.ts';
import { becomeFollower } from './roles.ts';
import {
  commitMatchedTo,
  isHardStateDurable,
  matchedIndex,
  messageHeader,
  type RaftState,
} from './state.ts';
import { onlyHolder } from './storage_loss.ts';

/** Handles AppendEntries: takes the leader's entries and its commit index. The term is ours. */
export function handleAppend(state: RaftState, message: AppendRequest): void {
  if (!followLeader(state, message.from)) return;
  const silenceMs = message.heedsReports ? state.options.leaderSilenceMs : undefined;
  state.leaderSilentMs = state.nowMs + (silenceMs ?? Number.POSITIVE_INFINITY);
  const lastNew = appendFromLeader(state, message);
  if (lastNew === null) {
    rejectAppend(state, message);
    return;
  }
  recordMatch(state, lastNew);
  state.log.commitTo(Math.min(message.commit, lastNew));
  const { term, index } = state.committedByLeader;
  if (term === state.term) commitMatchedTo(state, index);
  ackAppend(state, message.from, message.round, Math.max(lastNew, state.log.commit));
  if (message.quiesce) state.quiescent = isCaughtUp(state, message) || isLeftBehind(state, message);
  if (message.quiesce) state.leaderWakeAfterMs = message.wakeAfterMs;
}

/**
 * Handles a commit index that comes without entries. It covers what is known to match the leader,
 * and then the entries that arrive after it.
 */
export function handleCommit(state: RaftState, { from, commit }: CommitNotice): void {
  if (!followLeader(state, from)) return;
  state.committedByLeader = { term: state.term, index: commit };
  commitMatchedTo(state, commit);
}

/**
 * Handles contact from a leader of our term. A term has one leader (E1), unless a voter has lost
 * its vote and voted again. This member then follows neither leader, and starts a term that ends
 * both.
 * @returns whether the member follows this leader
 */
export function followLeader(state: RaftState, leader: MemberId): boolean {
  if (state.leader !== null && state.leader !== leader) {
    becomeFollower(state, state.term + 1, null);
    return false;
  }
  becomeFollower(state, state.term, leader);
  return true;
}

/** Acknowledges that the log matches the leader's up to `index`. */
export function ackAppend(state: RaftState, to: MemberId, round: number, index: number): void {
  assert(index <= state.log.lastIndex, 'an acknowledgement beyond the log');
  const hint = { hintIndex: 0, hintTerm: 0 };
  sendAck(state, { ...replyTo(state, to), round, accepted: true, index, ...hint });
}

/**
 * Rejects an append of an earlier term. The response carries our term, so that the old leader steps
 * down; without it, a member whose term ran ahead could never be led again (etcd-io/raft,
 * CheckQuorum). Round 0 confirms no read: the append may be a late copy from an earlier leadership
 * of the member that leads now, and carry a round number of that time.
 */
export function rejectStaleLeader(state: RaftState, to: MemberId): void {
  const nothing = { round: 0, accepted: false, index: 0, hintIndex: 0, hintTerm: 0 };
  sendAck(state, { ...replyTo(state, to), ...nothing });
}

function replyTo(state: RaftState, to: MemberId) {
  return {
    ...messageHeader(state, to),
    type: 'appendReply',
    hasWatchers: state.hasWatchers,
    reportedIndex: state.reportedIndex,
  } as const;
}

/**
 * @returns the last index known to match the leader's log, or null when `prevIndex` does not match
 */
function appendFromLeader(state: RaftState, message: AppendRequest): number | null {
  const { log } = state;
  const lastSent = message.prevIndex + message.entries.length;
  // Committed entries are in the leader's log too (leader completeness), so the comparison starts
  // after the commit index. Nothing below it is read: it may be compacted.
  const known = Math.max(0, Math.min(log.commit, lastSent) - message.prevIndex);
  const prevIndex = message.prevIndex + known;
  const entries = known === 0 ? message.entries : message.entries.slice(known);
  if (prevIndex <= log.commit && prevIndex >= log.compactedIndex) {
    const term = known === 0 ? message.prevTerm : message.entries[known - 1]?.term;
    if (term !== log.term(prevIndex)) throw onlyHolder(prevIndex);
  }
  if (prevIndex < log.commit) return lastSent;
  if (prevIndex > log.commit && !log.matches(prevIndex, message.prevTerm)) return null;
  const fresh = entries.slice(countMatching(state, entries));
  if (fresh[0] !== undefined) {
    if (fresh[0].index <= log.lastIndex) log.truncateFrom(fresh[0].index);
    log.append(fresh);
  }
  return Math.max(lastSent, prevIndex);
}

/**
 * Counts the entries at the front that the log already holds. Only what follows them is new or in
 * conflict: a late append must not truncate entries that were acknowledged since.
 */
function countMatching(state: RaftState, entries: readonly Entry[]): number {
  const { log } = state;
  let count = 0;
  for (const { index, term } of entries) {
    if (!log.matches(index, term)) break;
    count++;
  }
  return count;
}

/** Rejects the append, with a hint that lets the leader skip a whole term (thesis §3.5, end). */
function rejectAppend(state: RaftState, message: AppendRequest): void {
  const { log } = state;
  const hintIndex = log.findConflictByTerm(message.prevIndex, message.prevTerm, log.commit);
  sendAck(state, {
    ...replyTo(state, message.from),
    round: message.round,
    accepted: false,
    index: message.prevIndex,
    hintIndex,
    hintTerm: log.term(hintIndex),
  });
}

/** Whether the follower may stop its election timer: it misses nothing that the leader has. */
function isCaughtUp(state: RaftState, message: AppendRequest): boolean {
  return message.commit === state.log.commit && state.log.commit === state.log.lastIndex;
}

/** A leader compares no entry with a follower that needs a snapshot, and sleeps if that refuses. */
function isLeftBehind(state: RaftState, message: AppendRequest): boolean {
  return message.prevIndex === 0 && message.commit > state.log.commit;
}

/** A term has one leader, whose log only grows, so a match holds for the rest of the term. */
function recordMatch(state: RaftState, index: number): void {
  state.matchedWithLeader = { term: state.term, index: Math.max(matchedIndex(state), index) };
}

/**
 * Sends the acknowledgement at once when everything that it claims is durable already. Otherwise
 * heartbeats, and the reads that they confirm, would wait for every write of a follower.
 */
function sendAck(state: RaftState, message: AppendReply): void {
  const claim = message.accepted ? message.index : 0;
  const isDurable = isHardStateDurable(state) && claim <= state.log.durableIndex;
  if (isDurable) state.ready.send(message);
  else state.ready.sendAfterAppend(message);
}
