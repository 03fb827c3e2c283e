/**
 * Linearizable reads in a sleeping group, which need no leader and write nothing (Charapko et al.,
 * Linearizable Quorum Reads in Paxos). The reader has applied its whole log, and asks the voters
 * where their logs end. A committed entry stays in the logs of a quorum. So if a quorum has no
 * entry beyond the reader's log, no such entry was committed when the read began (R10).
 */
import type { QuorumReadReply, QuorumReadRequest } from './message.ts';
import { wakeForRead } from './quiescence.ts';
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
  };
  for (const to of new Set([...config.voters, ...config.votersOutgoing])) {
    if (to === state.id) continue;
    state.ready.send({ ...messageHeader(state, to), type: 'quorumRead', id: read.wireId });
  }
  state.quorumReads.push(read);
  return true;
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
  state.quorumReads = state.quorumReads.filter(({ id, index, dueMs, confirmed }) => {
    // A longer log may have changed the configuration by which the quorum counts.
    const isCurrent = index === state.log.lastIndex;
    if (isCurrent && quorumIndex(state.config, (voter) => Number(confirmed.has(voter))) >= 1) {
      state.ready.answerRead(id, index);
    } else if (isCurrent && state.nowMs < dueMs) {
      return true;
    } else {
      wakeForRead(state);
      readIndex(state, id);
    }
    return false;
  });
}

/** When the oldest read stops waiting for a quorum. */
export function quorumReadDeadlineMs({ quorumReads }: RaftState): number {
  return quorumReads[0]?.dueMs ?? Number.POSITIVE_INFINITY;
}

/**
 * A late reply to an earlier instance must not confirm a read. Instances that never wake share
 * their epoch, so the id has 52 random bits instead.
 */
function randomId({ options: { prng } }: RaftState): number {
  const draw = () => Math.floor(prng.next() * 2 ** 26);
  return draw() * 2 ** 26 + draw();
}
