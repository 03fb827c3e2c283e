import { describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import type { MemberInfo, Membership } from '../../state/member_table.ts';
import { type ClusterIdentity, idFromUint64 } from '../identity.ts';
import type { Node } from '../raft_node/node.ts';
import { ClusterMembership } from './cluster_membership.ts';

const SELF = 4n;

const memberOf = (id: bigint, isLearner: boolean): MemberInfo => ({
  id,
  name: `m${id}`,
  clientUrls: [],
  peerUrls: [`do://m${id}`],
  isLearner,
});

/** The role of m4 by its own view: when it joined, and after each of the applied memberships. */
function lifeOf(came: Partial<ClusterIdentity>, applied: readonly (readonly MemberInfo[])[]) {
  let membership: Membership = {
    all: [],
    confIndex: 0,
    isRemoved: () => false,
    removedIds: () => [],
  };
  const node = {
    soft: { leader: null },
    get machine() {
      return { membership };
    },
  };
  const members = [{ id: idFromUint64(SELF), name: 'm4', url: 'do://m4' }];
  const environment = new FakeEnvironment({}, { memberId: idFromUint64(SELF), members, ...came });
  const role = new ClusterMembership(environment, node as unknown as Node);
  const now = () => ({ isLearner: role.isLearner, votes: role.isVoter });
  const life = [now()];
  for (const [index, all] of applied.entries()) {
    membership = { all, confIndex: index + 1, isRemoved: () => false, removedIds: () => [] };
    role.membersChanged();
    life.push(now());
  }
  return life;
}

const NEITHER = { isLearner: false, votes: false };
const LEARNER = { isLearner: true, votes: false };
const VOTER = { isLearner: false, votes: true };

describe('the role of a member', () => {
  const others = [memberOf(1n, false)];

  it('is learner from the start if it was added as a learner, until its promotion', () => {
    const life = lifeOf({ arrived: true, learner: true }, [
      others,
      [...others, memberOf(SELF, true)],
      [...others, memberOf(SELF, false)],
    ]);
    expect(life).toEqual([LEARNER, LEARNER, LEARNER, VOTER]);
  });

  it('is voter, if it was added as a voter, once it has applied that', () => {
    const life = lifeOf({ arrived: true }, [others, [...others, memberOf(SELF, false)]]);
    expect(life).toEqual([NEITHER, NEITHER, VOTER]);
  });

  it('is voter from the start for an initial member', () => {
    expect(lifeOf({}, [])).toEqual([VOTER]);
  });
});
