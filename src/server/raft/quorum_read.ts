/**
 * Linearizable reads in a sleeping group, which need no leader and write nothing (Charapko et al.,
 * Linearizable Quorum Reads in Paxos). The reader has applied its whole log, and asks the voters
 * where their logs end. A committed entry stays in the logs of a quorum. So if a quorum has no
 * entry beyond the reader's log, no such entry was committed when the read began (R10).
 */
import type { MemberId, QuorumReadReply, QuorumReadRequest } from './message.ts';
import { wake } from './quiescence.ts';
import { quorumIndex } from './quorum.ts';
import { readIndex } from './read_index.ts';
import { messageHeader, type QuorumRead, type RaftState } from './state.ts';

/** A stream of this many reads wakes the group, because a read index needs fewer messages. */
const STREAM_READS = 32;

/** @returns false if the read needs a read index instead */
export function startQuorumRead(state: RaftState, id: number): boolean {
  const { log, nowMs, options, config } = state;
  const isNext = nowMs < state.quorumReadMs + options.heartbeatIntervalMs;
  state.quorumReadsInRow = isNext ? state.quorumReadsInRow + 1 : 0;
  state.quorumReadMs = nowMs;
  if (!state.quiescent || state.quorumReadsInRow >= STREAM_READS) return false;
  if (log.applying !== log.lastIndex) return false;
  const read: QuorumRead = {
    id,
    wireId: randomId(state),
    index: log.lastIndex,
    // The peers may have to start first.
    dueMs: nowMs + options.electionTimeoutMs / 2,
    confirmed: new Set([state.id]),
    unasked: new Set([...config.voters, ...config.votersOutgoing]),
    hedgeMs: nowMs + options.heartbeatIntervalMs,
  };
  read.unasked.delete(state.id);
  // Each request starts an object, and keeps the reader billed until it has a response.
  const hasAskedQuorum = () => isQuorum(state, (voter) => !read.unasked.has(voter));
  for (const peer of options.nearestPeers?.() ?? []) {
    if (!hasAskedQuorum()) ask(state, read, peer);
  }
  if (!hasAskedQuorum()) state.asksAllVoters = true;
  state.quorumReads.push(read);
  return true;
}

function ask(state: RaftState, { unasked, wireId }: QuorumRead, to: MemberId): void {
  if (!unasked.delete(to)) return;
  state.ready.send({ ...messageHeader(state, to), type: 'quorumRead', id: wireId });
}

function isQuorum({ config }: RaftState, has: (voter: MemberId) => boolean): boolean {
  return quorumIndex(config, (voter) => Number(has(voter))) >= 1;
}

export function handleQuorumRead(state: RaftState, { from, id }: QuorumReadRequest): void {
  const { lastIndex } = state.log;
  state.ready.send({ ...messageHeader(state, from), type: 'quorumReadReply', id, lastIndex });
}

export function handleQuorumReadReply(state: RaftState, message: QuorumReadReply): void {
  const read = state.quorumReads.find(({ wireId }) => wireId === message.id);
  if (read === undefined) return;
  if (message.lastIndex <= read.index) read.confirmed.add(message.from);
  else read.dueMs = state.nowMs;
}

/** Answers the reads that a quorum has confirmed. The others get a read index when they are due. */
export function advanceQuorumReads(state: RaftState): void {
  if (state.quorumReads.length === 0) return;
  state.quorumReads = state.quorumReads.filter((read) => {
    const { id, index, dueMs, confirmed } = read;
    // A longer log may have changed the configuration by which the quorum counts.
    const isCurrent = index === state.log.lastIndex;
    if (isCurrent && isQuorum(state, (voter) => confirmed.has(voter))) {
      state.ready.answerRead(id, index);
    } else if (isCurrent && state.nowMs < dueMs) {
      state.asksAllVoters ||= state.nowMs >= read.hedgeMs;
      if (state.asksAllVoters) for (const voter of read.unasked) ask(state, read, voter);
      return true;
    } else {
      wake(state);
      readIndex(state, id);
    }
    return false;
  });
}

/** When the oldest read asks the other voters, or stops waiting for a quorum. */
export function quorumReadDeadlineMs({ quorumReads: [read] }: RaftState): number {
  if (read === undefined) return Number.POSITIVE_INFINITY;
  return read.unasked.size > 0 ? Math.min(read.hedgeMs, read.dueMs) : read.dueMs;
}

/**
 * A late reply to an earlier instance must not confirm a read. Instances that never wake share
 * their epoch, so the id has 52 random bits instead.
 */
function randomId({ options: { prng } }: RaftState): number {
  const draw = () => Math.floor(prng.next() * 2 ** 26);
  return draw() * 2 ** 26 + draw();
}
