/**
 * Members that have lost rows, because a file of the database was deleted or replaced by an older
 * copy. Raft relies on what a member has acknowledged, so such a member must not take part. Its
 * peers notice the loss first and notify the member. The member decides, because only its latest
 * instance can compare what the peers know with its rows.
 */
import type { AppendReply, LossNotice, LossProof, MemberId, Message } from './message.ts';
import type { Progress } from './progress.ts';
import { isLeader, messageHeader, type RaftState } from './state.ts';

/** This member must not take part. It is not a defect, and a restart does not help. */
export class StorageLossError extends Error {
  override readonly name = 'StorageLossError';
}

const NO_PROOF: LossProof = { match: 0, matchTerm: 0, lastIndex: Number.MAX_SAFE_INTEGER };

/** The sender is an older instance than the latest known one, or has an older database. */
export function answerOlderEpoch(state: RaftState, { from, type }: Message): void {
  if (type !== 'lossNotice') sendLossNotice(state, from, NO_PROOF);
}

/**
 * Returns how the reply contradicts what the peer acknowledged, or our log; null if it does not.
 */
export function proofIn(
  state: RaftState,
  progress: Progress,
  reply: AppendReply,
): LossProof | null {
  const { lastIndex, compactedIndex } = state.log;
  if (reply.accepted) return reply.index > lastIndex ? { ...NO_PROOF, lastIndex } : null;
  if (!progress.contradicts(reply.index, reply.round)) return null;
  const { match } = progress;
  return { ...NO_PROOF, match, matchTerm: match < compactedIndex ? 0 : state.log.term(match) };
}

export function sendLossNotice(state: RaftState, to: MemberId, proof: LossProof): void {
  const knownEpoch = state.epochs.get(to) ?? 0;
  state.ready.send({ ...messageHeader(state, to), type: 'lossNotice', knownEpoch, ...proof });
}

/** @throws StorageLossError if the notice shows that this member, or others, have lost data */
export function handleLossNotice(state: RaftState, notice: LossNotice): void {
  const { from, knownEpoch, match, matchTerm, lastIndex, term } = notice;
  const { log, epoch } = state;
  if (knownEpoch > epoch) {
    throw new StorageLossError(
      `this member has lost data: ${from} has seen its instance ${knownEpoch}, and this is ${epoch}`,
    );
  }
  // Within a term, the leader's log only grows, and so does the part that a follower holds.
  if (term !== state.term || isLeader(state)) return;
  if (match > log.lastIndex) {
    throw new StorageLossError(
      `this member has lost data: it acknowledged entry ${match}, its log ends at ${log.lastIndex}`,
    );
  }
  // An older copy may end with entries that a later leader has replaced.
  if (matchTerm > 0 && match > log.commit && !log.matches(match, matchTerm)) {
    throw new StorageLossError(
      `this member has lost data: its entry ${match} is not the one that it acknowledged`,
    );
  }
  if (lastIndex < log.commit) throw onlyHolder(lastIndex + 1);
}

/**
 * Every later leader has the entries that are committed here, unless other members have lost them.
 * To continue would mix two histories.
 */
export function onlyHolder(index: number): StorageLossError {
  return new StorageLossError(
    `other members have lost data: entry ${index} is committed here and not in the leader's log`,
  );
}
