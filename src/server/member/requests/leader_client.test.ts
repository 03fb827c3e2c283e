import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import { Guarded } from '../../../../test/support/state/auth.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, ERRORS } from '../../../shared/api/errors/error.ts';
import {
  Cluster,
  KV,
  Lease,
  LeaseTimeToLiveRequestSchema,
  LeaseTimeToLiveResponseSchema,
  MemberListRequestSchema,
  MemberRemoveRequestSchema,
  MemberRemoveResponseSchema,
  RangeRequestSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import type { FrameBody, FrameReply } from '../../transport/frame.ts';
import { PeerCalls } from '../rpc/peer_calls.ts';
import { unary } from './service.ts';

const NOBODY: CallContext = { token: null, timeoutMs: null, requireLeader: false };
const PEER = { clusterId: 'c', memberId: 'm2', databaseId: 'd' };
const messageOf = (name: keyof typeof ERRORS): string => ERRORS[name][1];

/** A leader with the users ann and root, which records the requests that it gets. */
function leader() {
  const state = new Guarded();
  state.enable({ ann: [] });
  const member = new FakeMember({}, state);
  member.lessor.promote(1);
  const { access } = member.authentication;
  const callers: string[] = [];
  const note = (context: CallContext) => callers.push(access.caller(context).username);
  const routes = [
    unary(Lease.method.leaseTimeToLive, async ({ ID }, context) => {
      note(context);
      return create(LeaseTimeToLiveResponseSchema, { ID, TTL: 7n });
    }),
    unary(Cluster.method.memberRemove, async (_request, context) => {
      note(context);
      return create(MemberRemoveResponseSchema);
    }),
    unary(KV.method.range, async () => {
      throw new Error('must not be asked');
    }),
  ];
  const byPath = routes.map(
    (route) => [`${route.method.parent.typeName}/${route.method.name}`, route] as const,
  );
  const calls = new PeerCalls(member, new Map(byPath), { isReady: true });
  const ask = (path: string, request: Uint8Array, username: string, authRevision: number) =>
    calls.serve({
      sender: PEER,
      body: { kind: 'call', path, request, caller: { username, authRevision } },
    });
  return { member, calls, callers, ask };
}

/** Another member with the same users, which forwards requests to that leader. */
function follower({ calls }: ReturnType<typeof leader>) {
  const state = new Guarded();
  state.enable({ ann: [] });
  const member = new FakeMember({}, state);
  member.fakeNode.leader = '2';
  const sent: FrameBody[] = [];
  member.environment.respond = async (_to, body): Promise<FrameReply> => {
    sent.push(body);
    const call = body.kind === 'call' ? await calls.serve({ sender: PEER, body }) : null;
    return { sender: PEER, status: 'ok', reason: '', messages: [], call };
  };
  return { member, sent };
}

const timeToLive = toBinary(
  LeaseTimeToLiveRequestSchema,
  create(LeaseTimeToLiveRequestSchema, { ID: 9n }),
);
const TTL = 'etcdserverpb.Lease/LeaseTimeToLive';

describe('a forwarded call', () => {
  it('is executed as the user of the client', async () => {
    const { member, callers, ask } = leader();
    const result = await ask(TTL, timeToLive, 'ann', member.machine.auth.revision);
    expect(result && 'response' in result).toBe(true);
    if (result && 'response' in result) {
      expect(fromBinary(LeaseTimeToLiveResponseSchema, result.response).TTL).toBe(7n);
    }
    expect(callers).toEqual(['ann']);
  });

  it('is rejected if the client lacks permission', async () => {
    const { member, callers, ask } = leader();
    const { revision } = member.machine.auth;
    const remove = toBinary(MemberRemoveRequestSchema, create(MemberRemoveRequestSchema));
    const REMOVE = 'etcdserverpb.Cluster/MemberRemove';
    for (const [path, request, name, at, error] of [
      [TTL, timeToLive, '', 0, 'userEmpty'],
      [TTL, timeToLive, 'ann', revision - 1, 'authOldRevision'],
      [TTL, timeToLive, 'ghost', revision, 'permissionDenied'],
      [REMOVE, remove, 'ann', revision, 'permissionDenied'],
    ] as const) {
      expect(await ask(path, request, name, at)).toMatchObject({ message: messageOf(error) });
    }
    expect(callers).toEqual([]);
    await ask(REMOVE, remove, 'root', revision);
    expect(callers).toEqual(['root']);
  });

  it('is limited to methods that need the leader', async () => {
    const { member, ask } = leader();
    const { revision } = member.machine.auth;
    const range = toBinary(RangeRequestSchema, create(RangeRequestSchema));
    const list = toBinary(MemberListRequestSchema, create(MemberListRequestSchema));
    for (const [path, request] of [
      ['etcdserverpb.KV/Range', range],
      ['etcdserverpb.Cluster/MemberList', list],
      ['toString', range],
    ] as const) {
      expect(await ask(path, request, 'root', revision)).toMatchObject({ code: Code.internal });
    }
  });
});

describe('forwarding to the leader', () => {
  it('includes the user, and returns the response with the id of the called member', async () => {
    const { callers, ...rest } = leader();
    const { member, sent } = follower({ callers, ...rest });
    const { revision } = member.machine.auth;
    const caller = { username: 'ann', subject: 'phone', authRevision: revision };
    const context = member.authentication.access.assertedByPeer(NOBODY, caller);
    const request = create(LeaseTimeToLiveRequestSchema, { ID: 9n });
    const response = await member.leaderClient.call(Lease.method.leaseTimeToLive, request, context);
    expect(response).toMatchObject({ ID: 9n, TTL: 7n, header: { memberId: 1n } });
    expect(callers).toEqual(['ann']);
    expect(sent).toMatchObject([{ caller }]);
  });

  it('returns the error of the leader', async () => {
    const { member } = follower(leader());
    const { access } = member.authentication;
    const authRevision = member.machine.auth.revision;
    const context = access.assertedByPeer(NOBODY, { username: 'ghost', authRevision });
    const request = create(LeaseTimeToLiveRequestSchema, { ID: 9n });
    const asked = member.leaderClient.call(Lease.method.leaseTimeToLive, request, context);
    await expect(asked).rejects.toMatchObject({
      code: Code.permissionDenied,
      message: messageOf('permissionDenied'),
    });
  });
});
