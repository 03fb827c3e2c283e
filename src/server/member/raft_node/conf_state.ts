import { isJoint } from '../../raft/configuration.ts';
import type { ConfState } from '../../raft/message.ts';
import type { MemberInfo } from '../../state/member_table.ts';
import { idFromUint64 } from '../identity.ts';

/** Derives the core's configuration from the members in the state machine. */
export function confStateOf(members: readonly MemberInfo[]): ConfState {
  const ids = (learners: boolean) =>
    members.filter(({ isLearner }) => isLearner === learners).map(({ id }) => idFromUint64(id));
  return {
    voters: ids(false).sort(),
    votersOutgoing: [],
    learners: ids(true).sort(),
    learnersNext: [],
    autoLeave: false,
  };
}

/** Whether the core's configuration consists of exactly the members in the state machine. */
export function matchesConfState(conf: ConfState, members: readonly MemberInfo[]): boolean {
  const { voters, learners } = confStateOf(members);
  if (isJoint(conf)) return false;
  return conf.voters.join() === voters.join() && conf.learners.join() === learners.join();
}
