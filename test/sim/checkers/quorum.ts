import type { ConfState, MemberId } from '../../../src/server/raft/message.ts';

/** Whether `has` is true for more than half of the members. */
export function isMajority(members: readonly MemberId[], has: (id: MemberId) => boolean): boolean {
  return members.filter(has).length * 2 > members.length;
}

/**
 * Whether the members are a quorum: a majority of each half in a joint configuration. Independent
 * of src/server/raft/quorum.ts, which it verifies. A learner is in neither half (M3).
 */
export function isQuorum(
  { voters, votersOutgoing }: ConfState,
  has: (id: MemberId) => boolean,
): boolean {
  return (
    isMajority(voters, has) && (votersOutgoing.length === 0 || isMajority(votersOutgoing, has))
  );
}
