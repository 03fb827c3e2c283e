import { create } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import { put } from '../../../../test/support/state/single.ts';
import { ClusterVersionSetSchema } from '../../../shared/api/gen/command_pb.ts';
import { ETCD_CLUSTER_VERSION } from '../../../shared/config/etcd_version.ts';
import { FEATURE_LEVEL } from '../../../shared/config/features.ts';
import type { ProposalOutcome } from '../raft_node/proposals.ts';
import type { WriteResult } from './raft_requests.ts';

const CONTEXT = { token: null, timeoutMs: null, requireLeader: false };

describe('a write with an idempotency key during an upgrade', () => {
  function open() {
    const member = new FakeMember();
    const raise = (featureLevel: number) => {
      const fields = { version: ETCD_CLUSTER_VERSION, featureLevel };
      member.apply({ case: 'clusterVersionSet', value: create(ClusterVersionSetSchema, fields) });
    };
    const send = (since: number) =>
      new Promise<ProposalOutcome<WriteResult>>((done) => {
        const value = put('a');
        const context = { ...CONTEXT, idempotency: { key: 'k', since } };
        member.requests.write({ case: 'put', value }, value, context, done);
      });
    raise(1);
    return { member, raise, send };
  }

  it('keeps its key at a member that has not applied the new level yet', async () => {
    const { member, raise, send } = open();
    const first = send(0);
    // The other members had applied both, and the client had seen the revision.
    raise(FEATURE_LEVEL);
    const { revision } = member.apply({ case: 'put', value: put('b') });
    await first;
    expect(await send(revision)).toMatchObject({ result: { firstRevision: revision + 1 } });
  });

  it('is applied before the level rises, and its repeat is refused afterwards', async () => {
    const { raise, send } = open();
    expect(await send(0)).toMatchObject({ result: { revision: 2 } });
    raise(FEATURE_LEVEL);
    expect(await send(1)).toMatchObject({ error: { code: 2 } });
  });
});
