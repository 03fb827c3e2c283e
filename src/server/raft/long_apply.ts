/**
 * A member neither sends nor receives while it applies an entry, and one entry may delete so many
 * keys that this takes longer than an election timeout. The leader announces the commit first, so
 * that all apply it at once. Their silence is no failure, so the members allow time for it.
 *
 * They estimate that time from the work, because the platform's clock may not show it. The
 * allowance only delays elections, so safety does not depend on it.
 */
import type { AppendRequest } from './message.ts';
import { armElectionTimer, isLeader, type RaftState } from './state.ts';

/** The leader checks whether the entries that this step commits will keep it busy. */
export function foreseeLongApply({ ready, progress, options }: RaftState): void {
  if (ready.committedEntries.length === 0 || progress.size === 0) return;
  ready.isLongApply = (options.applyMs?.(ready.committedEntries) ?? 0) > 0;
}

/** This member has been busy with entries, for which the others may need `ms`. */
export function afterLongApply(state: RaftState, ms: number): void {
  const { term, log } = state;
  if (!isLeader(state)) {
    state.longApply = { term, commit: log.commit, ms, round: null };
    state.hasAllowedForApply = true;
  }
  allowForApply(state, ms);
}

/**
 * A follower may finish before its leader, and then read messages that left before the leader
 * began. Those that have the commit index are of one round, so a later round proves the end.
 */
export function trackLeadersApply(state: RaftState, { commit, round }: AppendRequest): void {
  const { longApply } = state;
  if (longApply === null || commit < longApply.commit) return;
  longApply.round ??= round;
  if (round > longApply.round) state.longApply = null;
}

/**
 * A follower whose leader has fallen silent checks, once, whether the leader may be applying the
 * last entries. A quorum holds each committed entry, so no other member wins a pre-vote meanwhile.
 */
export function allowForLeadersApply(state: RaftState): void {
  const { log, options, longApply } = state;
  const appliedMs = longApply?.term === state.term ? longApply.ms : 0;
  if (state.role !== 'follower' || state.leader === null) return;
  if (log.commit === log.lastIndex && appliedMs === 0) return;
  const isSilent = state.nowMs >= state.leaderLastContactMs + options.electionTimeoutMs;
  if (!isSilent || state.hasAllowedForApply) return;
  state.hasAllowedForApply = true;
  const entries = log.slice(log.commit + 1, log.lastIndex + 1, options.applyBytesMax);
  const ms = appliedMs + (options.applyMs?.(entries) ?? 0);
  if (ms > 0) allowForApply(state, ms);
}

/**
 * For this long a leader does not step down, and a follower neither starts nor supports an
 * election. The next message of the leader ends a follower's allowance.
 */
function allowForApply(state: RaftState, ms: number): void {
  const untilMs = state.nowMs + ms;
  if (isLeader(state)) {
    state.checkQuorumFromMs = Math.max(state.checkQuorumFromMs, untilMs);
  } else if (state.leader !== null && untilMs > state.leaderLastContactMs) {
    // As if the follower had heard its leader at that time.
    armElectionTimer(state);
    state.electionDeadlineMs += ms;
    state.leaderLastContactMs = untilMs;
  }
}
