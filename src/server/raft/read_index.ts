/**
 * Linearizable reads without log entries (ReadIndex, thesis §6.4). The leader serves a read at its
 * commit index as of a round of heartbeats that began after the read arrived, once a quorum has
 * acknowledged that round: no other member led at that moment. Only round numbers confirm reads,
 * never ids that other members choose (etcd #20418).
 */
import type { AppendReply, MemberId, ReadReply, ReadRequest } from './message.ts';
import { quorumIndex } from './quorum.ts';
import type { ForwardedReads, PendingRead, RaftState, WaitingRead } from './state.ts';
import { commitMatchedTo, hasCommittedInTerm, isLeader, messageHeader } from './state.ts';

/** A read of this member's clients. */
export function readIndex(state: RaftState, id: number): void {
  if (isLeader(state)) state.pendingReads.push(newRead(null, id));
  else state.waitingReads.push({ id, sinceMs: state.nowMs });
}

/** A read of another member. A repeated request joins the pending one. */
export function handleReadIndex(state: RaftState, message: ReadRequest): void {
  const { from, id } = message;
  if (!isLeader(state)) {
    state.ready.send({ ...messageHeader(state, from), type: 'readReply', id, index: null });
    return;
  }
  heedReport(state, message);
  const known = state.pendingReads.some((read) => read.from === from && read.id === id);
  if (!known) state.pendingReads.push(newRead(from, id));
}

/** The leader notes how far its followers may have committed without it (R11). */
export function heedReport(state: RaftState, message: AppendReply | ReadRequest): void {
  const index = Math.min(message.reportedIndex ?? Infinity, state.log.lastIndex);
  state.reportedIndex = Math.max(state.reportedIndex, index);
}

/** The ids of a follower's reads that have no read index yet. */
export function readsForLeader({ forwardedReads, waitingReads }: RaftState): number[] {
  return [...forwardedReads.flatMap(({ reads }) => reads), ...waitingReads].map(({ id }) => id);
}

/** A follower needs no read index for this read. @returns false if the read has ended */
export function takeBackRead(state: RaftState, id: number): boolean {
  if (!readsForLeader(state).includes(id)) return false;
  const isOther = (read: WaitingRead) => read.id !== id;
  state.waitingReads = state.waitingReads.filter(isOther);
  state.forwardedReads = state.forwardedReads
    .map((request) => ({ ...request, reads: request.reads.filter(isOther) }))
    .filter(({ reads }) => reads.length > 0);
  return true;
}

/**
 * The leader's response with a read index. It counts only from the leader and term of the request
 * (R4).
 */
export function handleReadIndexResponse(state: RaftState, message: ReadReply): void {
  if (message.index === null) return;
  const at = state.forwardedReads.findIndex((request) => request.wireId === message.id);
  const request = state.forwardedReads[at];
  if (request === undefined || !isCurrent(state, request)) return;
  if (request.leader !== message.from) return;
  state.forwardedReads.splice(at, 1);
  // A read index is also a commit index.
  commitMatchedTo(state, message.index);
  for (const read of request.reads) state.ready.answerRead(read.id, message.index);
}

/** Starts a round of heartbeats: every peer gets an append with the number of the round. */
export function broadcastHeartbeat(state: RaftState): void {
  state.heartbeatDueMs = state.nowMs + state.options.heartbeatIntervalMs;
  if (state.transfer !== null) state.transfer.timeoutNowSent = false;
  openHeartbeatRound(state);
}

/** Opens a round that will confirm all pending reads. */
function openHeartbeatRound(state: RaftState): void {
  state.round++;
  state.roundOpenedMs = state.nowMs;
  if (!hasCommittedInTerm(state)) return;
  for (const read of state.pendingReads) {
    if (read.round !== null) continue;
    read.round = state.round;
    read.index = state.log.commit;
  }
}

/** The leader answers confirmed reads, and opens a round for the others. */
export function advanceReads(state: RaftState): void {
  if (state.pendingReads.length === 0) return;
  answerConfirmed(state);
  if (state.pendingReads.length === 0 || !hasCommittedInTerm(state)) return;
  confirmReadsByRequest(state);
  if (state.nowMs < readRoundDueMs(state)) return;
  openHeartbeatRound(state);
  answerConfirmed(state); // A single voter is a quorum.
}

/**
 * When the leader opens a round for reads without one. Reads that arrive during a round share the
 * next one, which does not wait long for distant peers.
 */
export function readRoundDueMs({ pendingReads, options, roundOpenedMs }: RaftState): number {
  if (pendingReads.every((read) => read.round !== null)) return Number.POSITIVE_INFINITY;
  if (pendingReads.every((read) => read.round === null)) return Number.NEGATIVE_INFINITY;
  return roundOpenedMs + (options.readGatherMs ?? Number.POSITIVE_INFINITY);
}

/** A follower asks the leader, repeats requests without a response, and fails reads without one. */
export function forwardReads(state: RaftState): void {
  requeueStaleReads(state);
  if (state.leader === null) {
    failOverdue(state);
    return;
  }
  for (const request of state.forwardedReads) {
    if (state.nowMs < request.sentMs + state.options.heartbeatIntervalMs) continue;
    request.sentMs = state.nowMs;
    sendRequest(state, request);
  }
  if (state.waitingReads.length === 0) return;
  const request: ForwardedReads = {
    wireId: ++state.lastWireId,
    leader: state.leader,
    term: state.term,
    reads: state.waitingReads,
    sentMs: state.nowMs,
  };
  state.waitingReads = [];
  state.forwardedReads.push(request);
  sendRequest(state, request);
}

/** When `forwardReads` next has something to do, even if nothing arrives. */
export function waitingReadsDeadlineMs(state: RaftState): number {
  let deadline = Number.POSITIVE_INFINITY;
  for (const request of state.forwardedReads) {
    deadline = Math.min(deadline, request.sentMs + state.options.heartbeatIntervalMs);
  }
  const oldest = state.waitingReads[0];
  if (oldest !== undefined && state.leader === null) {
    deadline = Math.min(deadline, oldest.sinceMs + patienceMs(state));
  }
  return deadline;
}

/** A new leader serves the reads that it was about to forward. */
export function takeOverReads(state: RaftState): void {
  requeueStaleReads(state);
  for (const read of state.waitingReads) state.pendingReads.push(newRead(null, read.id));
  state.waitingReads = [];
}

/**
 * The leadership has ended, so no acknowledgement can confirm a read. Other members send their
 * requests to the next leader.
 */
export function failPendingReads(state: RaftState): void {
  for (const read of state.pendingReads) {
    if (read.from === null) state.ready.failRead(read.id, 'leaderChanged');
  }
  state.pendingReads = [];
}

function newRead(from: MemberId | null, id: number): PendingRead {
  return { from, id, round: null, index: 0, isConfirmed: false };
}

function answerConfirmed(state: RaftState): void {
  const confirmed = quorumIndex(state.config, (id) =>
    id === state.id ? state.round : (state.progress.get(id)?.roundAcked ?? 0),
  );
  answerReads(state, (read) => read.round !== null && read.round <= confirmed);
}

/**
 * Confirms reads without a round where the asking voter and the leader are a quorum, as in a group
 * of three: the request itself is the acknowledgement. It was sent in our term, after the read
 * arrived there, so no other leader had been elected by then, and our log holds everything
 * completed before.
 *
 * This also holds while the membership changes. Let F be the first leader elected in a later term,
 * and C(j) the configuration by which we count. We hold the changes of earlier terms, and have made
 * those of ours, so F has applied at most change j+1. F holds change j, and so has applied change
 * j-1 (hasUnappliedConfChanges in election.ts). Any majority that elects F by C(j-1), C(j) or
 * C(j+1) includes the asking voter or us, and a vote ends our term for its voter: F had not been
 * elected when the request was sent.
 */
function confirmReadsByRequest(state: RaftState): void {
  answerReads(state, (read) => {
    if (read.round !== null || read.from === null) return false;
    const isQuorum = quorumIndex(state.config, (id) =>
      id === state.id || id === read.from ? 1 : 0,
    );
    return isQuorum >= 1;
  });
}

function answerReads(state: RaftState, ready: (read: PendingRead) => boolean): void {
  const rest: PendingRead[] = [];
  for (const read of state.pendingReads) {
    if (!read.isConfirmed && ready(read)) confirm(state, read);
    const { index } = read;
    // A read index is also a commit index.
    if (!read.isConfirmed || index > state.log.commit) {
      rest.push(read);
      continue;
    }
    if (read.from === null) state.ready.answerRead(read.id, index);
    else {
      const base = messageHeader(state, read.from);
      state.ready.send({ ...base, type: 'readReply', id: read.id, index });
    }
  }
  state.pendingReads = rest;
}

/** The quorum that confirms a read includes a member of each quorum that has committed alone. */
function confirm(state: RaftState, read: PendingRead): void {
  const commit = read.round === null ? state.log.commit : read.index;
  read.index = Math.max(commit, state.reportedIndex);
  read.round ??= state.round;
  read.isConfirmed = true;
}

function isCurrent(state: RaftState, request: ForwardedReads): boolean {
  return request.leader === state.leader && request.term === state.term;
}

/**
 * Takes back the reads that were forwarded to an earlier leader, and forwards them again under a
 * new id. Their timeout starts again, because the leader was lost only now.
 */
function requeueStaleReads(state: RaftState): void {
  if (state.forwardedReads.every((request) => isCurrent(state, request))) return;
  const stale = state.forwardedReads.filter((request) => !isCurrent(state, request));
  state.forwardedReads = state.forwardedReads.filter((request) => isCurrent(state, request));
  for (const { id } of stale.flatMap((request) => request.reads)) {
    state.waitingReads.push({ id, sinceMs: state.nowMs });
  }
}

function failOverdue(state: RaftState): void {
  const isOverdue = (read: WaitingRead) => state.nowMs >= read.sinceMs + patienceMs(state);
  for (const read of state.waitingReads) {
    if (isOverdue(read)) state.ready.failRead(read.id, 'noLeader');
  }
  state.waitingReads = state.waitingReads.filter((read) => !isOverdue(read));
}

/** Long enough for an election that must be repeated once. */
function patienceMs(state: RaftState): number {
  return 2 * state.options.electionTimeoutMs;
}

function sendRequest(state: RaftState, request: ForwardedReads): void {
  const base = messageHeader(state, request.leader);
  const { reportedIndex } = state;
  state.ready.send({ ...base, type: 'read', id: request.wireId, reportedIndex });
}
