import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { confStateOf } from '../../../src/server/member/raft_node/conf_state.ts';
import type { ProposalOutcome } from '../../../src/server/member/raft_node/proposals.ts';
import { MemberUpdateSchema } from '../../../src/shared/api/gen/command_pb.ts';
import { changes, Rig } from './rig.ts';

const TIMEOUT_MS = 3_000;

/**
 * A member changes its URLs by an ordinary command, and the leader validates a new member before it
 * proposes the addition. So each may enter the log before the other is applied. The state machine
 * must accept every change that the core accepts; otherwise the two would have different members,
 * and every member would stop.
 */
it('adds a member whose URL another member takes at the same time', () => {
  const rig = new Rig([1, 2, 3]);
  rig.until('a leader', () => rig.leader !== null);
  rig.put('before', () => rig.leader);
  const node = rig.node(rig.leader ?? 1);
  const outcomes: ProposalOutcome[] = [];
  const done = (outcome: ProposalOutcome) => void outcomes.push(outcome);
  const value = create(MemberUpdateSchema, { memberId: 2n, peerUrls: ['do://m4'] });
  node.propose({ case: 'memberUpdate', value }, TIMEOUT_MS, done);
  node.proposeConfChange(changes.add(4, true), TIMEOUT_MS, done);
  rig.until('both are answered', () => outcomes.length === 2);
  expect(outcomes.map(({ error, result }) => (error ?? result.error)?.message)).toEqual([
    undefined,
    undefined,
  ]);
  rig.until('everybody has applied it', () =>
    [1, 2, 3].every((n) => rig.node(n).machine.membership.all.length === 4),
  );
  for (const n of [1, 2, 3]) {
    const { machine, status } = rig.node(n);
    expect(status.raft.confState).toEqual(confStateOf(machine.membership.all));
  }
});
