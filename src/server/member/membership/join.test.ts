import { create, toBinary } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { fakeJoinEnvironment } from '../../../../test/support/member/fake_join_environment.ts';
import { MemberListResponseSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { memberConfig } from '../../settings/member_config.ts';
import { decodeFrame, encodeReply, type FrameReply } from '../../transport/frame.ts';
import { type ClusterIdentity, idToUint64 } from '../identity.ts';
import { ClusterJoin, type JoinedMember } from './join.ts';

type Status = FrameReply['status'];

/** m2 at its first start, and its peer m1, which serves a member list and replies to hellos. */
class FirstStart {
  readonly reports: string[] = [];
  readonly identities: ClusterIdentity[] = [];
  /** The replies of m1 to hellos, in order. The last one repeats. */
  hellos: Status[] = ['ok'];
  /** The ids that m1 lists for do://m2, in order. The last one repeats. */
  ids: string[] = [];
  /** The cluster of m1. If it is empty, that is the cluster of the settings. */
  clusterId = '';
  /** Whether m1 does not know its cluster yet. */
  isStarting = false;

  join(variables: Record<string, string> = {}): Promise<JoinedMember> {
    const initialCluster = { ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2' };
    const env = fakeJoinEnvironment({
      settings: memberConfig('c/m2', { ...initialCluster, ...variables }),
      connect: () => ({ request: async (body) => this.#reply(body) }),
      reportWaiting: (reason) => void this.reports.push(reason),
      reportFailure: (reason) => void this.reports.push(`failed: ${reason}`),
      onIdentity: (identity) => {
        this.identities.push(identity);
        this.clusterId ||= identity.clusterId;
      },
    });
    return new ClusterJoin(env).join();
  }

  #reply(body: Uint8Array): Uint8Array {
    const sender = { clusterId: this.clusterId, memberId: this.#m1, databaseId: 'd1' };
    const reply = { sender, status: 'ok' as Status, reason: '', messages: [], call: null };
    if (decodeFrame(body).body.kind === 'hello') {
      const status = (this.hellos.length > 1 ? this.hellos.shift() : this.hellos[0]) ?? 'ok';
      return encodeReply({ ...reply, status, reason: status });
    }
    if (this.isStarting) return encodeReply({ ...reply, status: 'starting', reason: 'starting' });
    const id = (this.ids.length > 1 ? this.ids.shift() : this.ids[0]) ?? '';
    const members = [{ ID: idToUint64(this.#m1), name: 'm1', peerURLs: ['do://m1'] }];
    if (id !== '') members.push({ ID: idToUint64(id), name: '', peerURLs: ['do://m2'] });
    const header = { clusterId: idToUint64(this.clusterId || '1') };
    const list = create(MemberListResponseSchema, { header, members });
    const call = { response: toBinary(MemberListResponseSchema, list) };
    return encodeReply({ ...reply, call });
  }

  get #m1(): string {
    const [identity] = this.identities;
    return identity?.members.find(({ name }) => name === 'm1')?.id ?? '00000000000000a1';
  }
}

const NEW_ID = '00000000000000b2';

it('a founder derives its identity from the settings', async () => {
  const start = new FirstStart();
  const { identity } = await start.join();
  expect(identity.arrived).toBeUndefined();
  expect(identity).toBe(start.identities[0]);
  expect(start.reports).toEqual([]);
});

it('a member that joins an existing cluster gets its id from the member list', async () => {
  const start = new FirstStart();
  start.ids = ['', NEW_ID];
  const { identity } = await start.join({ ETCD_INITIAL_CLUSTER_STATE: 'existing' });
  expect(identity).toMatchObject({ arrived: true, memberId: NEW_ID });
  expect(start.reports).toEqual([
    'waiting to be added: no member of the cluster has the peer URL do://m2',
  ]);
});

it.each<Status>(['refused', 'removed'])(
  'a founder that gets the reply "%s" joins under another id',
  async (status) => {
    const start = new FirstStart();
    start.hellos = [status, 'ok'];
    const old = '00000000000000b1';
    start.ids = [old, NEW_ID];
    const { identity } = await start.join();
    expect(identity).toMatchObject({ arrived: true });
    expect(start.identities[0]?.memberId).not.toBe(identity.memberId);
    expect(start.reports[0]).toBe(`failed: ${status}`);
  },
);

it('a founder whose peers are in an existing cluster joins that when it is added', async () => {
  const start = new FirstStart();
  start.clusterId = '00000000000000cc';
  start.hellos = ['refused', 'ok'];
  start.ids = ['', NEW_ID];
  const { identity } = await start.join();
  expect(identity).toMatchObject({ clusterId: start.clusterId, memberId: NEW_ID });
  expect(start.reports).toEqual([
    'waiting to be added: no member of the cluster has the peer URL do://m2 (refused)',
  ]);
});

it('a founder whose peers have other settings reports the variables', async () => {
  const start = new FirstStart();
  start.clusterId = '00000000000000cc';
  start.hellos = ['refused'];
  start.isStarting = true;
  const urls = 'm1=http://a:2380,m2=http://b:2380';
  const joined = start.join({ ETCD_INITIAL_CLUSTER: urls, PEER_SECRET: 's'.repeat(32) });
  await expect(joined).rejects.toThrow('the member waits for ever');
  expect(start.reports).toHaveLength(1);
  expect(start.reports[0]).toMatch(/^failed: refused: ETCD_INITIAL_CLUSTER and .*_STATE=existing$/);
});
