/**
 * Linearizable reads that need no leader and write nothing (Charapko et al., Linearizable Quorum
 * Reads in Paxos): in a sleeping group, and while the leader is silent. The reader asks the voters
 * where their logs end. A committed entry stays in the logs of a quorum. So if a quorum has no
 * entry beyond those that the reader applies, no such entry was committed when the read began
 * (R10).
 *
 * A leader sends an entry before it writes it, so the followers of a stalled leader usually have
 * one entry more than they know to be committed. They commit it themselves (R11).
 * docs/internals/consensus.md has the argument.
 */
import { holdsConfChange } from './conf_change.ts';
import type { MemberId, QuorumReadReply, QuorumReadRequest } from './message.ts';
import { wake } from './quiescence.ts';
import { quorumIndex } from './quorum.ts';
import { readIndex, readsForLeader, takeBackRead } from './read_index.ts';
import { isLeader, messageHeader, type QuorumRead, type RaftState } from './state.ts';

/** A stream of this many reads wakes the group, because a read index needs fewer messages. */
const STREAM_READS = 32;

/** Starts a read in a sleeping group. @returns false if the read needs a read index instead */
export function startQuorumRead(state: RaftState, id: number): boolean {
  const { log, nowMs, options } = state;
  const isNext = nowMs < state.quorumReadMs + options.heartbeatIntervalMs;
  state.quorumReadsInRow = isNext ? state.quorumReadsInRow + 1 : 0;
  state.quorumReadMs = nowMs;
  if (!state.quiescent || state.quorumReadsInRow >= STREAM_READS) return false;
  if (log.applying !== log.lastIndex) return false;
  const read = openRead(state, [id], true);
  // Each request starts an object, and keeps the reader billed until it has a response.
  const hasAskedQuorum = () => isQuorum(state, (voter) => !read.unasked.has(voter));
  for (const peer of options.nearestPeers?.() ?? []) {
    if (!hasAskedQuorum()) ask(state, read, peer);
  }
  if (!hasAskedQuorum()) state.asksAllVoters = true;
  return true;
}

/**
 * Asks the other voters while the leader is silent: for the reads that wait for it, and once for
 * entries that may be committed. The leader's response stays welcome.
 */
export function readWithoutLeader(state: RaftState): void {
  if (state.quiescent || state.nowMs < state.leaderSilentMs) return;
  // A new member knows no voters before its first snapshot, and an empty set confirms anything.
  if (state.config.voters.length === 0) return;
  const asking = new Set(state.quorumReads.flatMap(({ ids }) => ids));
  const ids = readsForLeader(state).filter((id) => !asking.has(id));
  if (ids.length === 0 && !hasUnaskedEntries(state)) return;
  state.askedIndex = state.log.lastIndex;
  const read = openRead(state, ids, false);
  if (state.leader !== null) read.unasked.delete(state.leader);
  for (const voter of read.unasked) ask(state, read, voter);
}

function hasUnaskedEntries({ log, askedIndex }: RaftState): boolean {
  return log.commit < log.lastIndex && askedIndex !== log.lastIndex;
}

function openRead(state: RaftState, ids: readonly number[], isAsleep: boolean): QuorumRead {
  const { log, nowMs, options, config, term } = state;
  const read: QuorumRead = {
    ids,
    wireId: randomId(state),
    isAsleep,
    term,
    index: log.lastIndex,
    // Sleeping peers may have to start first, and a wake would wait for the same starts.
    dueMs: nowMs + options.electionTimeoutMs / (isAsleep ? 1 : 2),
    lastIndexes: new Map([[state.id, log.lastIndex]]),
    durableIndexes: new Map([[state.id, reportableIndex(state)]]),
    unasked: new Set([...config.voters, ...config.votersOutgoing]),
    hedgeMs: nowMs + options.heartbeatIntervalMs,
  };
  read.unasked.delete(state.id);
  state.quorumReads.push(read);
  return read;
}

/**
 * How far this member's log counts for a commit without the leader; 0: not at all. A log that ends
 * in the current term is a prefix of the leader's, and only grows for the rest of the term. The
 * leader may replace any other while the question is under way.
 */
function reportableIndex({ log, term }: RaftState): number {
  return log.lastTerm === term ? log.lastIndex : 0;
}

/** An awake member asks through the gate, so any reply proves that its own log is durable. */
function ask(state: RaftState, { unasked, wireId, isAsleep }: QuorumRead, to: MemberId): void {
  if (!unasked.delete(to)) return;
  const request = { ...messageHeader(state, to), type: 'quorumRead', id: wireId } as const;
  if (isAsleep) state.ready.send(request);
  else state.ready.sendAfterAppend(request);
}

function isQuorum({ config }: RaftState, has: (voter: MemberId) => boolean): boolean {
  return quorumIndex(config, (voter) => Number(has(voter))) >= 1;
}

export function handleQuorumRead(state: RaftState, { from, id, term }: QuorumReadRequest): void {
  const { lastIndex } = state.log;
  const reply = { ...messageHeader(state, from), type: 'quorumReadReply', id, lastIndex } as const;
  const follows = !isLeader(state) && !state.quiescent && term === state.term;
  if (!follows || reportableIndex(state) === 0) return state.ready.send(reply);
  state.reportedIndex = Math.max(state.reportedIndex, lastIndex);
  state.ready.sendAfterAppend({ ...reply, durableIndex: lastIndex });
}

export function handleQuorumReadReply(state: RaftState, message: QuorumReadReply): void {
  const read = state.quorumReads.find(({ wireId }) => wireId === message.id);
  if (read === undefined) return;
  read.lastIndexes.set(message.from, message.lastIndex);
  if (read.isAsleep) {
    if (message.lastIndex > read.index) read.dueMs = state.nowMs;
  } else if (message.durableIndex !== undefined && read.term === state.term) {
    read.durableIndexes.set(message.from, message.durableIndex);
    commitWithoutLeader(state, read);
  }
}

/** The leader's rule of commitment (thesis §3.6.2), applied by a follower to followers alone. */
function commitWithoutLeader(state: RaftState, read: QuorumRead): void {
  const { log, config } = state;
  const held = quorumIndex(config, (voter) => read.durableIndexes.get(voter) ?? 0);
  const index = Math.min(held, read.durableIndexes.get(state.id) ?? 0);
  if (index <= log.commit || log.term(index) !== state.term) return;
  if (holdsConfChange(state, index)) return;
  state.reportedIndex = Math.max(state.reportedIndex, index);
  log.commitTo(index);
}

/** Answers the reads that a quorum has confirmed. The others need the leader when they are due. */
export function advanceQuorumReads(state: RaftState): void {
  if (state.quorumReads.length === 0) return;
  state.quorumReads = state.quorumReads.filter((read) => {
    const { ids, isAsleep, lastIndexes } = read;
    // The configuration is that of this index, and so it commits the next entry.
    const index = state.log.applying;
    if (isQuorum(state, (voter) => (lastIndexes.get(voter) ?? Infinity) <= index)) {
      for (const id of ids) {
        if (isAsleep || takeBackRead(state, id)) state.ready.answerRead(id, index);
      }
    } else if (state.nowMs < read.dueMs) {
      state.asksAllVoters ||= isAsleep && state.nowMs >= read.hedgeMs;
      if (state.asksAllVoters) for (const voter of read.unasked) ask(state, read, voter);
      return true;
    } else if (isAsleep) {
      wake(state);
      for (const id of ids) readIndex(state, id);
    }
    return false;
  });
}

/** When the oldest read asks the other voters or stops waiting, or the leader counts as silent. */
export function quorumReadDeadlineMs(state: RaftState): number {
  const [read] = state.quorumReads;
  const waits = state.forwardedReads.length + state.waitingReads.length > 0;
  const isWatched = !state.quiescent && (waits || hasUnaskedEntries(state));
  const silentMs =
    isWatched && state.nowMs < state.leaderSilentMs ? state.leaderSilentMs : Infinity;
  if (read === undefined) return silentMs;
  return Math.min(silentMs, read.dueMs, read.unasked.size > 0 ? read.hedgeMs : Infinity);
}

/**
 * A late reply to an earlier instance must not confirm a read. Instances that never wake share
 * their epoch, so the id has 52 random bits instead.
 */
function randomId({ options: { prng } }: RaftState): number {
  const draw = () => Math.floor(prng.next() * 2 ** 26);
  return draw() * 2 ** 26 + draw();
}
