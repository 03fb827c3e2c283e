/**
 * Quorum first: the leader sends to as many peers as complete a quorum, and to the others a little
 * later, if they still need it. They need no read round that a quorum has acknowledged, and single
 * entries reach them several at a time. Each message that is avoided saves both ends an event, and
 * each append also a commit on disk.
 *
 * This changes when messages leave, not what is safe or what counts (the "thrifty" option of the
 * Paxos family: Moraru et al., EPaxos, §6.2). A peer that does not respond costs the delay once:
 * the next quorum consists of the peers that responded instead.
 */
import { isVoter } from './configuration.ts';
import type { MemberId } from './message.ts';
import type { Progress } from './progress.ts';
import { quorumIndex } from './quorum.ts';
import type { RaftState } from './state.ts';

const DUE = Number.NEGATIVE_INFINITY;

/** The peers in the order in which the leader sends, and those that complete a quorum. */
export interface ReplicationPlan {
  readonly peers: readonly (readonly [MemberId, Progress])[];
  /** Null: nothing is deferred. */
  readonly quorum: ReadonlySet<MemberId> | null;
}

/**
 * Peers whose clients wait come first: their clients get no response before that member holds the
 * entries. (On a machine with few processors, the first peer runs before the second one has
 * received anything.) Then come the peers that responded fastest.
 */
export function planReplication(state: RaftState): ReplicationPlan {
  trackCommitStall(state);
  const peers = [...state.progress];
  if (peers.length > 1) peers.sort(([, a], [, b]) => urgency(b) - urgency(a));
  const isOwed = ({ next, roundSent }: Progress) =>
    next <= state.log.lastIndex || roundSent < state.round;
  const spares = quorumFirstDelayMs(state) > 0 && peers.some(([, progress]) => isOwed(progress));
  return { peers, quorum: spares ? fastQuorum(state, peers) : null };
}

/** Records since when entries for the peer have been deferred, if any are. */
export function deferEntries(
  state: RaftState,
  { quorum }: ReplicationPlan,
  id: MemberId,
  progress: Progress,
): void {
  if (progress.next > state.log.lastIndex) {
    progress.entriesDeferredSinceMs = null;
    return;
  }
  const isNeeded = quorum === null || quorum.has(id) || progress.state !== 'replicate';
  const isAwaited = progress.isAwaiting || state.transfer?.to === id;
  const cannotWait =
    isAwaited || state.ready.isLongApply || isUrgent(state, progress, progress.next);
  // Entries that do not fit in the window are due as soon as they do.
  if (isNeeded || cannotWait || isLargeBatch(state)) progress.entriesDeferredSinceMs = DUE;
  else progress.entriesDeferredSinceMs ??= state.nowMs;
}

/**
 * Whether the peer needs the entries from `index` on without delay: clients watch there, or one of
 * them changes the membership.
 */
function isUrgent(state: RaftState, { hasWatchers }: Progress, index: number): boolean {
  return hasWatchers || index <= state.pendingConfIndex;
}

/** The same for a commit index that the peer has not received. */
export function isCommitUrgent(state: RaftState, progress: Progress): boolean {
  return isUrgent(state, progress, progress.commitSent + 1);
}

/** Whether the peer needs no heartbeat of this round, or not yet. */
export function canSkipHeartbeat(
  state: RaftState,
  { quorum }: ReplicationPlan,
  id: MemberId,
  progress: Progress,
): boolean {
  if (progress.roundSent >= state.round || state.roundDueMs === null) return true;
  return state.nowMs < state.roundDueMs && quorum !== null && !quorum.has(id);
}

/** When deferred peers next get what they lack. */
export function deferralDeadlineMs(state: RaftState): number {
  let deadline = Number.POSITIVE_INFINITY;
  const consider = (atMs: number) => {
    if (atMs > state.nowMs) deadline = Math.min(deadline, atMs);
  };
  for (const { entriesDeferredSinceMs: entriesOwedMs, roundSent } of state.progress.values()) {
    if (entriesOwedMs !== null && entriesOwedMs !== DUE) {
      consider(entriesOwedMs + deferralMs(state));
      consider(fallbackDueMs(state));
    }
    if (roundSent < state.round && state.roundDueMs !== null) consider(state.roundDueMs);
  }
  return deadline;
}

/**
 * Whether entries for the peer stay deferred: until the quorum has failed to commit in time, or
 * until the peer would learn of the commit anyway. If possible the leader does not send them while
 * it has new entries for the quorum, because the two would delay each other.
 */
export function isDeferred(
  state: RaftState,
  { entriesDeferredSinceMs: entriesOwedMs }: Progress,
): boolean {
  if (entriesOwedMs === null || state.nowMs >= fallbackDueMs(state)) return false;
  const isBusy = state.log.unstableCount > 0;
  return state.nowMs < entriesOwedMs + deferralMs(state) * (isBusy ? 2 : 1);
}

function fallbackDueMs(state: RaftState): number {
  return (state.stalledCommit?.sinceMs ?? Number.POSITIVE_INFINITY) + quorumFirstDelayMs(state);
}

function deferralMs(state: RaftState): number {
  return Math.max(quorumFirstDelayMs(state), state.options.commitDelayMs ?? 0);
}

function trackCommitStall(state: RaftState): void {
  const { commit, lastIndex } = state.log;
  if (commit === lastIndex) state.stalledCommit = null;
  else if (state.stalledCommit?.index !== commit) {
    state.stalledCommit = { index: commit, sinceMs: state.nowMs };
  }
}

/** Remembers which peers completed this quorum; the next entries go to them first. */
export function rememberFastQuorum(
  state: RaftState,
  answered: (progress: Progress) => boolean,
): void {
  for (const progress of state.progress.values()) progress.inFastQuorum = answered(progress);
}

/** How long a quorum may take before the leader also sends to the others. */
export function quorumFirstDelayMs({ options }: RaftState): number {
  return options.quorumFirstDelayMs ?? 0;
}

function urgency(progress: Progress): number {
  return Number(progress.awaitsCommitNotice) * 2 + Number(progress.inFastQuorum);
}

function isLargeBatch({ log, options }: RaftState): boolean {
  return log.unstableCount > (options.quorumFirstBatchMax ?? Number.POSITIVE_INFINITY);
}

/** Whether the peer has left an append unacknowledged for too long to be part of the quorum. */
function isSlow(state: RaftState, progress: Progress): boolean {
  const { oldestInflightMs } = progress;
  if (progress.state !== 'replicate') return true;
  return oldestInflightMs !== null && state.nowMs >= oldestInflightMs + quorumFirstDelayMs(state);
}

function fastQuorum(state: RaftState, peers: ReplicationPlan['peers']): ReplicationPlan['quorum'] {
  const chosen = new Set([state.id]);
  for (const [id, progress] of peers) {
    if (isSlow(state, progress) || !isVoter(state.config, id)) continue;
    chosen.add(id);
    if (quorumIndex(state.config, (voter) => Number(chosen.has(voter))) >= 1) return chosen;
  }
  return null;
}
