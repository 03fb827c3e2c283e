/**
 * A member neither sends nor receives while it applies an entry, and one entry may delete so many
 * keys that this takes longer than an election timeout. The leader applies it first, and then its
 * followers do. That silence is no failure, so the members allow time for it.
 *
 * They estimate that time from the work, because the platform's clock may not show it. The
 * allowance only delays elections, so safety does not depend on it.
 */
import { armElectionTimer, isLeader, type RaftState } from './state.ts';

/**
 * A follower whose leader has fallen silent checks, once, whether the leader may be applying the
 * last entries. A quorum holds each committed entry, so no other member wins a pre-vote meanwhile.
 */
export function allowForLeadersApply(state: RaftState): void {
  const { log, options } = state;
  if (state.role !== 'follower' || state.leader === null || log.commit === log.lastIndex) return;
  const isSilent = state.nowMs >= state.leaderLastContactMs + options.electionTimeoutMs;
  if (!isSilent || state.hasAllowedForApply) return;
  state.hasAllowedForApply = true;
  const entries = log.slice(log.commit + 1, log.lastIndex + 1, options.applyBytesMax);
  const ms = options.applyMs?.(entries) ?? 0;
  if (ms > 0) allowForApply(state, ms);
}

/**
 * For this long a leader does not step down, and a follower neither starts nor supports an
 * election. The next message of the leader ends a follower's allowance.
 */
export function allowForApply(state: RaftState, ms: number): void {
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
