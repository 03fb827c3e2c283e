/**
 * The leader's side of replication: what it sends to each peer, and what their responses commit.
 */
import { assert } from '../../shared/lib/assert.ts';
import {
  type AppendReply,
  type AppendRequest,
  type ConfState,
  type Entry,
  EntryKind,
  type MemberId,
} from './message.ts';
import type { Progress } from './progress.ts';
import { quorumIndex } from './quorum.ts';
import { heedReport } from './read_index.ts';
import { isLeader, messageHeader, type RaftState } from './state.ts';
import { proofIn, sendLossNotice } from './storage_loss.ts';

/** Election timeouts that the leader keeps its log for a silent peer that gets a snapshot. */
const INSTALL_TIMEOUTS = 10;

/** Appends one entry of our term. It is sent at the end of the step. */
export function appendEntry(state: RaftState, kind: EntryKind, data: Uint8Array): void {
  assert(isLeader(state), 'only a leader adds to the log');
  const index = state.log.lastIndex + 1;
  state.log.append([{ index, term: state.term, kind, data }]);
}

/** Sends each peer what is due: entries within its window, a commit index, or a heartbeat. */
export function broadcastAppend(state: RaftState): void {
  for (const [id, progress] of state.progress) sendTo(state, id, progress);
}

/** A peer's response to an append or a snapshot, in our term. */
export function handleAppendReply(state: RaftState, message: AppendReply): void {
  const progress = state.progress.get(message.from);
  if (progress === undefined) return;
  const { log } = state;
  const proof = proofIn(state, progress, message);
  if (proof !== null) {
    progress.exclude(proof);
    return sendLossNotice(state, message.from, proof);
  }
  progress.lastContactMs = state.nowMs;
  progress.hasResponded = true;
  progress.hasWatchers = message.hasWatchers;
  heedReport(state, message);
  progress.roundAcked = Math.max(progress.roundAcked, Math.min(message.round, state.round));
  if (message.accepted) {
    progress.maybeUpdate(message.index, log.firstIndex, state.round);
    return;
  }
  const { hintIndex, hintTerm } = message;
  const resumeAfter = log.findConflictByTerm(hintIndex, hintTerm, progress.match);
  progress.maybeDecrTo(message.index, resumeAfter);
}

/** Commits what a quorum holds. @returns whether the commit index rose */
export function maybeCommit(state: RaftState): boolean {
  const { log } = state;
  // Our own copy counts only once it is durable (thesis §10.2.1).
  const index = quorumMatchIndex(state, log.durableIndex);
  if (!Number.isFinite(index) || index <= log.commit) return false;
  // An entry of an earlier term may still be replaced although a majority holds it. It is committed
  // by an entry of our term that follows it (thesis §3.6.2, figure 3.7).
  if (log.term(index) !== state.term) return false;
  const reached = withinConfiguration(state, index);
  if (reached <= log.commit) return false;
  log.commitTo(reached);
  releaseCommitted(state);
  return true;
}

/** The index that a quorum holds, given how much of the leader's own copy counts. */
function quorumMatchIndex(state: RaftState, own: number): number {
  return quorumIndex(state.config, (id) =>
    id === state.id ? own : (state.progress.get(id)?.match ?? 0),
  );
}

/** Whether nothing more can be committed before a peer responds. */
export function needsPeers(state: RaftState): boolean {
  return quorumMatchIndex(state, state.log.lastIndex) <= state.log.commit;
}

/**
 * Limits a commit to the next configuration change that is not emitted yet: the entries after it
 * need a majority of the new configuration. Example: one of three members is removed. The leader
 * and that member hold an entry after the change. By the old configuration it would be committed,
 * although no majority of the two remaining members holds it. (Thesis §4.1, where members use the
 * last configuration in their log.)
 */
function withinConfiguration({ log, pendingConfIndex, options }: RaftState, index: number): number {
  if (pendingConfIndex <= log.applying) return index;
  for (let low = log.applying + 1; low <= index; ) {
    const entries = log.slice(low, index + 1, options.applyBytesMax);
    const change = entries.find(({ kind }) => kind === EntryKind.confChange);
    if (change !== undefined) return change.index;
    low += entries.length;
  }
  return index;
}

/**
 * Whether every peer holds the whole log and knows that it is committed. One that has refused a
 * snapshot must only be there to hear of the sleep, because its election would end that.
 */
export function isFullyReplicated(state: RaftState): boolean {
  const { lastIndex, commit } = state.log;
  if (commit !== lastIndex || state.log.durableIndex !== lastIndex) return false;
  for (const { match, refusal, hasResponded } of state.progress.values()) {
    if (match !== lastIndex && (refusal === null || !hasResponded)) return false;
  }
  return true;
}

/**
 * The peers that respond need the log after this index to catch up. Infinity if there are none.
 */
export function slowestPeerIndex({ progress, log, nowMs, options }: RaftState): number {
  let index = Number.POSITIVE_INFINITY;
  for (const { state, match, lastContactMs, refusal } of progress.values()) {
    if (refusal !== null) continue;
    // A peer is silent while it installs a large snapshot.
    const timeouts = state === 'snapshot' ? INSTALL_TIMEOUTS : 1;
    if (nowMs >= lastContactMs + timeouts * options.electionTimeoutMs) continue;
    index = Math.min(index, Math.max(match, log.compactedIndex));
  }
  return index;
}

function releaseCommitted(state: RaftState): void {
  let done = 0;
  for (const { lastIndex, bytes } of state.uncommitted) {
    if (lastIndex > state.log.commit) break;
    state.uncommittedBytes -= bytes;
    done++;
  }
  state.uncommitted.splice(0, done);
}

function sendTo(state: RaftState, id: MemberId, progress: Progress): void {
  notifyForwarder(state, id, progress);
  sendEntries(state, id, progress);
  if (progress.roundSent < state.round) sendHeartbeat(state, id, progress);
  else if (shouldSendCommit(state, progress)) {
    sendAppend(state, id, progress.match, []);
    progress.sent(progress.match, state.nowMs);
  }
}

/** Sends as many appends as the window takes. */
function sendEntries(state: RaftState, id: MemberId, progress: Progress): void {
  const { log } = state;
  const { inflightAppendsMax, inflightBytesMax } = state.options;
  while (
    progress.next <= log.lastIndex &&
    !progress.isPaused(inflightAppendsMax, inflightBytesMax)
  ) {
    const prevIndex = progress.next - 1;
    if (prevIndex < log.compactedIndex) {
      requestSnapshot(state, id, progress);
      break;
    }
    const entries = nextEntries(state, progress);
    sendAppend(state, id, prevIndex, entries);
    progress.sent(prevIndex + entries.length, state.nowMs, bytesOf(entries));
  }
}

/**
 * The entries of the next append. A probe carries few bytes or none: the peer may reject it, and a
 * heartbeat that overtakes it makes the leader send its entries again.
 */
function nextEntries({ log, options }: RaftState, { state, next }: Progress): readonly Entry[] {
  const { appendBytesMax, backlogBytes = Infinity } = options;
  if (state !== 'probe') return log.slice(next, log.lastIndex + 1, appendBytesMax);
  const entries = log.slice(next, log.lastIndex + 1, Math.min(appendBytesMax, backlogBytes));
  return bytesOf(entries) > backlogBytes ? [] : entries;
}

function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, { data }) => sum + data.length, 0);
}

/** The election timeouts that the slowest link needs for these bytes, rounded down. */
function timeoutsToCarry({ options }: RaftState, bytes: number): number {
  return Math.floor(bytes / (options.backlogBytes ?? Infinity));
}

/**
 * Notifies a peer that the proposals which it forwarded are committed. They are on their way to it,
 * so the leader does not wait for the acknowledgement: that would take a distant peer's clients
 * another round trip.
 */
function notifyForwarder(state: RaftState, to: MemberId, progress: Progress): void {
  if (!progress.awaitsCommitNotice) return;
  if (noticedIndex(state, progress) < progress.forwardedIndex) return;
  progress.awaitsCommitNotice = false;
  sendCommitNotice(state, to, progress);
}

/** The last committed entry that the peer holds, or that is on its way to it. */
function noticedIndex({ log }: RaftState, { state, next, match }: Progress): number {
  return Math.min(log.commit, state === 'replicate' ? next - 1 : match);
}

function sendCommitNotice(state: RaftState, to: MemberId, progress: Progress): void {
  const commit = noticedIndex(state, progress);
  progress.commitSent = Math.max(progress.commitSent, commit);
  state.ready.send({ ...messageHeader(state, to), type: 'commit', commit });
}

/**
 * Whether to send the commit index in a message of its own, because no entries will carry it: an
 * idle follower is then as fresh as a busy one. The message takes a place in the window, so at most
 * one is in flight.
 */
function shouldSendCommit(state: RaftState, progress: Progress): boolean {
  const dueMs = commitSendDueMs(state, progress);
  return dueMs !== null && state.nowMs >= dueMs;
}

/** When the peer needs a separate commit index; null when it has the latest or entries carry it. */
export function commitSendDueMs(state: RaftState, progress: Progress): number | null {
  const hasAll = progress.next > state.log.lastIndex && progress.inflight === 0;
  const idle = progress.state === 'replicate' && hasAll;
  if (!idle || progress.commitSent >= Math.min(state.log.commit, progress.match)) {
    progress.commitPendingSinceMs = null;
    return null;
  }
  progress.commitPendingSinceMs ??= state.nowMs;
  if (isCommitUrgent(state, progress)) return progress.commitPendingSinceMs;
  return progress.commitPendingSinceMs + (state.options.commitDelayMs ?? 0);
}

/** Clients watch at the peer, or it has not heard of the commit of a configuration change. */
export function isCommitUrgent(state: RaftState, { hasWatchers, commitSent }: Progress): boolean {
  return hasWatchers || commitSent < state.pendingConfIndex;
}

/**
 * A heartbeat is an append without entries. One to a peer with a staged snapshot asks the peer to
 * install it.
 */
function sendHeartbeat(state: RaftState, id: MemberId, progress: Progress): void {
  if (progress.proof !== null) {
    progress.roundSent = state.round;
    return sendLossNotice(state, id, progress.proof);
  }
  if (progress.staged !== null) {
    const { index, term, transferId, confState } = progress.staged;
    const snapshot = { index, term, confState };
    const base = messageHeader(state, id);
    progress.roundSent = state.round;
    state.ready.send({ ...base, type: 'snapshot', snapshot, transferId, round: state.round });
    return;
  }
  sendAppend(state, id, heartbeatPrevIndex(state, id, progress), []);
}

/**
 * The index that a heartbeat compares. Normally the last known match, so that a heartbeat that
 * overtakes a large append is not mistaken for a loss. Once appends have gone unacknowledged for
 * two intervals longer than the slowest link needs, the last index sent: a rejection then shows the
 * loss, and the leader probes. Index 0 always matches.
 */
function heartbeatPrevIndex(state: RaftState, id: MemberId, progress: Progress): number {
  if (progress.state === 'snapshot') return 0;
  const oldestMs = progress.oldestInflightMs;
  const { heartbeatIntervalMs, electionTimeoutMs } = state.options;
  const carryMs = timeoutsToCarry(state, progress.oldestQueuedBytes) * electionTimeoutMs;
  const patienceMs = carryMs + 2 * heartbeatIntervalMs;
  const waits = oldestMs !== null && state.nowMs < oldestMs + patienceMs;
  const anchor = waits ? progress.match : progress.next - 1;
  if (anchor >= state.log.compactedIndex) return anchor;
  // The entry was compacted after it was sent: no comparison can reveal the loss, and the window
  // would stay full forever.
  if (!waits) requestSnapshot(state, id, progress);
  return 0;
}

function requestSnapshot(state: RaftState, id: MemberId, progress: Progress): void {
  progress.becomeSnapshot();
  state.ready.requestSnapshot(id);
}

function sendAppend(
  state: RaftState,
  to: MemberId,
  prevIndex: number,
  entries: readonly Entry[],
): void {
  const { log } = state;
  const progress = state.progress.get(to);
  const lastIndex = prevIndex + entries.length;
  if (progress !== undefined) {
    progress.commitSent = Math.max(progress.commitSent, Math.min(log.commit, lastIndex));
    // An append also serves as a heartbeat, unless it may wait behind a backlog.
    const mayWait = entries.length > 0 && timeoutsToCarry(state, progress.inflightBytes) > 0;
    if (!mayWait) progress.roundSent = state.round;
  }
  const message: AppendRequest = {
    ...messageHeader(state, to),
    type: 'append',
    prevIndex,
    prevTerm: prevIndex === 0 ? 0 : log.term(prevIndex),
    entries,
    commit: log.commit,
    round: state.round,
    quiesce: state.quiescent,
    wakeAfterMs: state.quiescent ? state.options.wakeAfterMs?.() : undefined,
    heedsReports: true,
  };
  state.ready.send(message);
}

/** The configuration that was current at an index that is not compacted. */
export function confStateAt(state: RaftState, index: number): ConfState {
  let current = state.configHistory[0]?.confState ?? state.config;
  for (const entry of state.configHistory) {
    if (entry.index <= index) current = entry.confState;
  }
  return current;
}
