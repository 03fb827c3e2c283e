import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { MemberAddSchema } from '../../../shared/api/gen/command_pb.ts';
import {
  Cluster,
  MemberUpdateRequestSchema,
  type MemberUpdateResponse,
} from '../../../shared/api/gen/rpc_pb.ts';
import { must } from '../../../shared/lib/assert.ts';
import { clusterService } from './cluster_service.ts';

const ADDED = 9n;
const CONTEXT: CallContext = { token: null, timeoutMs: null, requireLeader: false };

describe('a member update', () => {
  let member: FakeMember;
  /** Commands of other members, which this one applies at its next linearizable read. */
  let unheard: Uint8Array[];
  beforeEach(() => {
    member = new FakeMember();
    unheard = [];
    member.fakeNode.beforeConfirmed = () => {
      for (const data of unheard.splice(0)) {
        const index = member.machine.appliedIndex + 1;
        member.machine.apply({ index, term: 1, data, confChange: true });
      }
    };
  });

  const add = (): void => {
    const value = create(MemberAddSchema, { memberId: ADDED, peerUrls: ['http://10.0.0.9:2380'] });
    unheard.push(member.single.encode({ case: 'memberAdd', value }, 2, 1));
  };

  async function update(ID: bigint, ...peerURLs: string[]): Promise<string> {
    const { memberUpdate } = Cluster.method;
    const route = clusterService(member).find(({ method }) => method === memberUpdate);
    const request = create(MemberUpdateRequestSchema, { ID, peerURLs }) as never;
    try {
      const answer = await must(route, 'it is served').serve(request, CONTEXT);
      return (answer as MemberUpdateResponse).members.flatMap((each) => each.peerURLs).join();
    } catch (error) {
      if (error instanceof EtcdError) return error.message;
      throw error;
    }
  }

  it('finds a member that was added before, even if that is not applied yet', async () => {
    add();
    expect(await update(ADDED, 'http://10.0.0.10:2380')).toBe('http://10.0.0.10:2380');
  });

  it('is rejected for an unknown id', async () => {
    add();
    expect(await update(8n, 'http://10.0.0.8:2380')).toBe('etcdserver: member not found');
  });

  it('is rejected without a URL, after the id is checked', async () => {
    add();
    const invalid = 'etcdserver: given member URLs are invalid';
    expect([await update(ADDED), await update(8n)]).toEqual([
      invalid,
      'etcdserver: member not found',
    ]);
  });
});
