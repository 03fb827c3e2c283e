import { afterAll, expect, it } from 'vitest';
import {
  fakeJoinEnvironment,
  fakeMetaTable,
} from '../../../../test/support/member/fake_join_environment.ts';
import { builtModule } from '../../../../test/support/testing/build.ts';
import { type MemberEnv, memberConfig } from '../../settings/member_config.ts';
import { clusterIdentity } from '../identity.ts';
import { resolveInitialCluster } from './initial_cluster.ts';
import type { JoinEnvironment } from './join_environment.ts';

/** Members find each other in the keys of another edgetcd cluster. */

const service = await (await builtModule()).createCluster({ members: 1 });
afterAll(() => service.close());
const etcd = service.client();

const fetch: JoinEnvironment['fetch'] = async (url, init) => {
  if (url.startsWith('http://down')) throw new Error('connection refused');
  return service.binding.fetch(url, init as never) as never;
};

function find(name: string, token: string, parts: Partial<JoinEnvironment> = {}, own?: MemberEnv) {
  const settings = memberConfig(`c/${name}`, {
    PEER_SECRET: 's',
    ETCD_DISCOVERY_ENDPOINTS: 'down:2379,http://etcd/',
    ETCD_DISCOVERY_TOKEN: token,
    ETCD_INITIAL_ADVERTISE_PEER_URLS: `http://${name}:2380`,
    ...own,
  });
  return resolveInitialCluster(fakeJoinEnvironment({ settings, fetch, ...parts }));
}

const setSize = (token: string, size: string) =>
  etcd.put(`/_etcd/registry/${token}/_config/size`, size);

it('the first members to register found the cluster, and a later one fails', async () => {
  await setSize('two', '2');
  let second: ReturnType<typeof find> | undefined;
  const reportWaiting = (reason: string) => {
    if (reason.startsWith('waiting for 1 more')) second ??= find('a', 'two');
  };
  const first = await find('z', 'two', { reportWaiting, sleep: async () => void (await second) });
  expect(first.members.map(({ name }) => name)).toEqual(['z', 'a']);
  expect([(await second)?.members, first.clusterToken]).toEqual([first.members, 'two']);
  const id = BigInt(`0x${(await clusterIdentity(first)).memberId}`).toString(16);
  expect(await etcd.get(`/_etcd/registry/two/members/${id}`)).toBe('z=http://z:2380');
  await expect(find('late', 'two')).rejects.toThrow('discovery: cluster is full');
});

it('a member continues after a crash, but not after the loss of its data', async () => {
  await setSize('crash', '2');
  const meta = fakeMetaTable();
  await expect(find('a', 'crash', { meta })).rejects.toThrow('waits for ever');
  await expect(find('a', 'crash')).rejects.toThrow('discovery: found duplicate id');
  await find('b', 'crash');
  expect((await find('a', 'crash', { meta })).members).toHaveLength(2);
});

it('a member with peers needs their secret before it takes a place', async () => {
  await setSize('secret', '2');
  await expect(find('a', 'secret', {}, { PEER_SECRET: '' })).rejects.toThrow('PEER_SECRET is not');
  await setSize('secret', '1');
  expect((await find('b', 'secret', {}, { PEER_SECRET: '' })).members).toHaveLength(1);
});

it('a token needs a size', async () => {
  await expect(find('a', 'none')).rejects.toThrow('discovery: size key not found');
  await setSize('bad', 'three');
  await expect(find('a', 'bad')).rejects.toThrow('discovery: size key is bad');
});

it('a member logs in if the service asks for it, and says why it waits', async () => {
  const root = { ETCD_DISCOVERY_USER: 'root:secret' };
  for (const token of ['open', 'closed']) await setSize(token, '1');
  expect((await find('a', 'open', {}, root)).members).toHaveLength(1);
  await etcd.call('/v3/auth/user/add', { name: 'root', password: 'secret' });
  await etcd.call('/v3/auth/user/grant', { user: 'root', role: 'root' });
  await etcd.call('/v3/auth/enable', {});
  const reasons: string[] = [];
  const reportWaiting = (reason: string) => void reasons.push(reason);
  await expect(find('a', 'closed', { reportWaiting })).rejects.toThrow('waits for ever');
  expect(reasons[1]).toMatch(/http:\/\/etcd: etcdserver: user name is empty/);
  expect((await find('a', 'closed', {}, root)).members).toHaveLength(1);
});
