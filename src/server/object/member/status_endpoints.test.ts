import { describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { auth, Guarded, READ } from '../../../../test/support/state/auth.ts';
import { Single } from '../../../../test/support/state/single.ts';
import { ETCD_VERSION } from '../../../shared/config/etcd_version.ts';
import { FEATURE_LEVEL } from '../../../shared/config/features.ts';
import { limits } from '../../../shared/config.ts';
import { Authenticator } from '../../member/auth/authenticator.ts';
import type { EtcdServer } from '../../member/etcd_server.ts';
import { Sql } from '../../storage/sql.ts';
import { MetricsRecorder } from '../meter/metrics_recorder.ts';
import { checkRoot, serveStatus } from './status_endpoints.ts';

const noRows = { raw: () => [], toArray: () => [], rowsRead: 0, rowsWritten: 0 };

async function version(server: EtcdServer | null): Promise<unknown> {
  const meter = new MetricsRecorder(new Sql({ exec: () => noRows, databaseSize: 0 }), () => 0);
  const { status, body } = await serveStatus('/version', '', server, 'the member starts', meter);
  expect(status).toBe(200);
  return JSON.parse(body);
}

it('/version reports the cluster version, or that it is not decided', async () => {
  const undecided = { etcdserver: ETCD_VERSION, etcdcluster: 'not_decided', storage: 'unknown' };
  expect(await version(null)).toEqual(undecided);
  const member = new Single();
  const server = { machine: member.machine } as EtcdServer;
  expect(await version(server)).toEqual(undecided);
  const value = {
    $typeName: 'edgetcd.ClusterVersionSet',
    version: '3.4.0',
    featureLevel: 0,
    downgradeTarget: '',
    heldTarget: '',
    heldLevel: 0,
  } as const;
  member.apply({ case: 'clusterVersionSet', value });
  expect(await version(server)).toMatchObject({ etcdserver: ETCD_VERSION, etcdcluster: '3.4.0' });
  member.apply({ case: 'clusterVersionSet', value: { ...value, featureLevel: FEATURE_LEVEL } });
  const current = { etcdserver: '3.7.1', etcdcluster: '3.7.0', storage: '3.7.0' };
  expect(await version(server)).toEqual(current);
});

it('/root accepts only the token of a user with the role root', async () => {
  const environment = new FakeEnvironment();
  const member = new Guarded();
  const { machine } = member;
  const access = new Authenticator(environment, new FakeNode(environment, member).node);
  const server = { machine, authentication: { access } } as unknown as EtcdServer;
  const logIn = async (name: string): Promise<string> => {
    const letters = access.simple.draw();
    const tokenDigest = await access.simple.digest(letters);
    const passwordRevision = BigInt(machine.auth.user(name)?.passwordRevision ?? 0);
    const request = auth.login({ name, passwordRevision, tokenDigest, ttlMs: 1000n });
    member.give(request, undefined, environment.timeMs);
    return `${letters}.${machine.appliedIndex}`;
  };
  const statusFor = async (token: string | null) =>
    (await checkRoot(server, { token, timeoutMs: null, requireLeader: false })).status;

  expect(await statusFor(null)).toBe(400);
  member.enable({ ann: [['r', READ, 'a', 'z']] });
  expect(await statusFor(await logIn('root'))).toBe(200);
  expect(await statusFor(await logIn('ann'))).toBe(403);
  expect(await statusFor('abcdefghijklmnop.1')).toBe(401);
  expect(await statusFor(null)).toBe(400);
  expect((await checkRoot(null)).status).toBe(503);
});

describe('a sleeping member whose peers are gone', () => {
  function setUp(peers = ['2', '3']) {
    const member = new FakeMember();
    Object.assign(member.fakeNode, { peers, isQuiescent: true, hasQuorum: false });
    const meter = new MetricsRecorder(new Sql({ exec: () => noRows, databaseSize: 0 }), () => 0);
    const statusOf = async (url: string) => {
      const [path = '', query = ''] = url.split('?');
      return (await serveStatus(path, query, member as unknown as EtcdServer, '', meter)).status;
    };
    return { member, statusOf };
  }

  it.each(['/health', '/readyz'])('passes %s only shortly after it had a quorum', async (url) => {
    const { member, statusOf } = setUp();
    expect(await statusOf(url)).toBe(503);
    member.quorumCheck.suspend();
    member.environment.advance(limits.quorumTrustMs - 1);
    expect(await statusOf(url)).toBe(200);
    member.environment.advance(1);
    expect(await statusOf(url)).toBe(503);
  });

  it.each(['/livez', '/health?serializable=true', '/health?wake=false'])(
    'asks no peer for %s',
    async (url) => expect(await setUp().statusOf(url)).toBe(200),
  );

  it('needs no check if it is the only voter', async () => {
    expect(await setUp([]).statusOf('/health')).toBe(200);
  });
});
