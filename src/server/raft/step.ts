/** Incoming messages: the sender's epoch and term decide whether a message counts at all. */
import { unreachable } from '../../shared/lib/assert.ts';
import {
  handleTimeoutNow,
  handleVoteReply,
  handleVoteRequest,
  isLeaderLive,
  refuseVote,
} from './election.ts';
import { handleAppend, handleCommit, rejectStaleLeader } from './handle_append.ts';
import { startTransfer } from './leader_transfer.ts';
import type {
  LossNotice,
  Message,
  QuorumReadReply,
  QuorumReadRequest,
  WakeNotice,
} from './message.ts';
import { handleProposeRequest, isForEarlierInstance } from './propose.ts';
import { handleWakeNotice, wakeOnMessage } from './quiescence.ts';
import { handleQuorumRead, handleQuorumReadReply } from './quorum_read.ts';
import { handleReadIndex, handleReadIndexResponse } from './read_index.ts';
import { handleAppendReply } from './replication.ts';
import { becomeFollower } from './roles.ts';
import { handleInstallSnapshot } from './snapshots.ts';
import { isSound } from './soundness.ts';
import type { RaftState } from './state.ts';
import { answerOlderEpoch, handleLossNotice } from './storage_loss.ts';

/** The messages whose term counts. */
type TermMessage = Exclude<Message, LossNotice | QuorumReadRequest | QuorumReadReply | WakeNotice>;

/** Handles a message. Lost, late, repeated and reordered messages are normal. */
export function stepMessage(state: RaftState, message: Message): void {
  if (message.to !== state.id || message.from === state.id) return;
  if (!isSound(message, state.term) || !isCurrentEpoch(state, message)) return;
  if (message.type === 'lossNotice') return handleLossNotice(state, message);
  if (state.progress.get(message.from)?.proof) return;
  if (message.type === 'quorumRead') return handleQuorumRead(state, message);
  if (message.type === 'quorumReadReply') return handleQuorumReadReply(state, message);
  if (message.type === 'wake') return handleWakeNotice(state);
  wakeOnMessage(state, message);
  if (message.type === 'propose' && isForEarlierInstance(state, message))
    state.heldProposals.push(message);
  else if (message.term < state.term) handleLowerTerm(state, message);
  else if (message.term === state.term || handleHigherTerm(state, message)) handle(state, message);
}

/**
 * Whether the message comes from the latest known instance of its sender. Why it matters:
 *  1. Instance A1 of a member receives an append for index 90 and stalls before it writes.
 *  2. The platform replaces A1 by A2, which reads its log: it ends at 89.
 *  3. A1 resumes and, without touching storage again, acknowledges 90.
 * If that counted, index 90 could be committed without the copy that A2 is believed to have (L6).
 */
function isCurrentEpoch(state: RaftState, message: Message): boolean {
  const { from, epoch } = message;
  const latest = state.epochs.get(from);
  if (latest !== undefined && epoch < latest) {
    answerOlderEpoch(state, message);
    return false;
  }
  if (latest === epoch) return true;
  state.epochs.set(from, epoch);
  // Messages in flight to the earlier instance are lost with it.
  const progress = latest === undefined ? undefined : state.progress.get(from);
  if (progress?.state === 'replicate') progress.becomeProbe();
  return true;
}

/** Adopts a higher term, with three exceptions. @returns whether the message is to be handled */
function handleHigherTerm(state: RaftState, message: TermMessage): boolean {
  switch (message.type) {
    case 'vote':
      if (message.pre) return true; // The term is a question, not a fact.
      if (isLeaderLive(state, message)) {
        refuseVote(state, message);
        return false;
      }
      break;
    case 'voteReply':
      if (message.pre && message.granted) return true; // It carries the term that we would have.
      break;
    case 'append':
    case 'commit':
    case 'snapshot':
      becomeFollower(state, message.term, message.from);
      return true;
  }
  becomeFollower(state, message.term, null);
  return true;
}

/**
 * The sender is behind. Leaders and candidates get a response with our term, so that it spreads:
 * otherwise a member whose term ran ahead could neither be led nor win an election (checkquorum and
 * prevote scenarios of etcd-io/raft). Everything else is obsolete.
 */
function handleLowerTerm(state: RaftState, message: Message): void {
  if (message.type === 'append' || message.type === 'snapshot') {
    rejectStaleLeader(state, message.from);
  } else if (message.type === 'vote') {
    refuseVote(state, message);
  }
}

function handle(state: RaftState, message: TermMessage): void {
  switch (message.type) {
    case 'append':
      return handleAppend(state, message);
    case 'appendReply':
      return handleAppendReply(state, message);
    case 'vote':
      return handleVoteRequest(state, message);
    case 'voteReply':
      return handleVoteReply(state, message);
    case 'timeoutNow':
      return handleTimeoutNow(state, message);
    case 'snapshot':
      return handleInstallSnapshot(state, message);
    case 'read':
      return handleReadIndex(state, message);
    case 'readReply':
      return handleReadIndexResponse(state, message);
    case 'propose':
      return handleProposeRequest(state, message);
    case 'commit':
      return handleCommit(state, message);
    case 'transfer':
      return startTransfer(state, message.transferee);
    default:
      return unreachable(message);
  }
}
