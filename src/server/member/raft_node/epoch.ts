/**
 * Each instance that takes part raises the epoch by one, so that peers recognize an older instance,
 * which the platform may leave running for a while. An instance that starts asleep writes that row
 * only when it wakes. Until the row is durable, a later instance may get the same epoch.
 */
import type { Message } from '../../raft/message.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Ready } from '../../raft/ready.ts';
import type { StateMachine } from '../../state/state_machine.ts';

type Group = Pick<Raft, 'isQuiescent'>;

/** Without quorum reads, every call wakes the member. */
export function mayDeferEpoch(raft: Group, machine: Pick<StateMachine, 'supports'>): boolean {
  return raft.isQuiescent && machine.supports('quorumReads');
}

/** Whether the step does more than a sleeping member may do without an epoch of its own. */
export function needsEpoch(raft: Group, ready: Ready): boolean {
  const { persist, messages, messagesAfterAppend } = ready;
  if (!raft.isQuiescent || persist !== null || messagesAfterAppend.length > 0) return true;
  return !messages.every(mayPrecedeEpoch);
}

/**
 * Whether the message means the same from any instance that has these rows (L9). A proposal does
 * not: the state machine would take it for a copy of one with the same epoch and sequence number.
 */
export function mayPrecedeEpoch({ type }: Message): boolean {
  return type === 'quorumRead' || type === 'quorumReadReply' || type === 'vote';
}

/** The messages that leave while the instance writes its epoch. */
export function beforeEpoch(messages: readonly Message[]): Message[] {
  const early = messages.filter(mayPrecedeEpoch);
  const forLeader = messages.find(({ type }) => type === 'propose' || type === 'read');
  if (forLeader === undefined) return early;
  const { from, to, term, epoch } = forLeader;
  return [...early, { type: 'wake', from, to, term, epoch }];
}
