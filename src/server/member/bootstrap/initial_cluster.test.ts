import { expect, it } from 'vitest';
import {
  fakeJoinEnvironment,
  fakeMetaTable,
} from '../../../../test/support/member/fake_join_environment.ts';
import { type MemberEnv, memberConfig } from '../../settings/member_config.ts';
import { clusterIdentity, initialMembers } from '../identity.ts';
import { resolveInitialCluster } from './initial_cluster.ts';
import type { Resolver } from './resolver.ts';

const PEERED = { PEER_SECRET: 's' };

/** Fails when the member sends a request or sleeps. */
function find(name: string, variables: MemberEnv, resolver: Resolver, meta = fakeMetaTable()) {
  const settings = memberConfig(`c/${name}`, { ...PEERED, ...variables });
  const sleep = async () => {
    throw new Error('the member sleeps');
  };
  return resolveInitialCluster(fakeJoinEnvironment({ settings, meta, resolver, sleep }));
}

const dns: Resolver = {
  srv: async (name) =>
    name === '_etcd-server._tcp.a.example'
      ? ['b', 'c'].map((target) => ({ port: 2380, target }))
      : [],
  addresses: async () => [],
};
/** Fails when it gets a query. */
const silent: Resolver = {
  srv: () => Promise.reject(new Error('unexpected query')),
  addresses: () => Promise.reject(new Error('unexpected query')),
};
const bySrv = (host: string) => ({
  ETCD_DISCOVERY_SRV: 'a.example',
  ETCD_INITIAL_ADVERTISE_PEER_URLS: `http://${host}:2380`,
});

it('founders found by DNS start with equal states, and have distinct ids', async () => {
  const one = await clusterIdentity(await find('m1', bySrv('b'), dns));
  const two = await clusterIdentity(await find('m2', bySrv('c'), dns));
  expect(one.clusterId).toBe(two.clusterId);
  expect(one.memberId).not.toBe(two.memberId);
  expect(initialMembers(one)).toEqual(initialMembers(two));
  expect(initialMembers(one).map(({ name, peerUrls }) => [name, ...peerUrls])).toEqual([
    ['', 'http://b:2380'],
    ['', 'http://c:2380'],
  ]);
  // etcd derives the same ids from the same URLs and token.
  const named = { ETCD_INITIAL_CLUSTER: 'm1=http://b:2380,x=http://c:2380' };
  const fixed = await clusterIdentity(memberConfig('c/m1', { ...PEERED, ...named }));
  expect([fixed.clusterId, fixed.memberId]).toEqual([one.clusterId, one.memberId]);
});

it('a later instance finds the founders in its rows', async () => {
  const meta = fakeMetaTable();
  const first = await find('m1', bySrv('b'), dns, meta);
  const second = await find('m1', bySrv('b'), silent, meta);
  expect(second).toEqual(first);
});

it('settings that name all members need no search', async () => {
  const env = { ETCD_INITIAL_CLUSTER: 'm1=http://b:2380,m2=http://c:2380' };
  const { members } = await find('m1', env, silent);
  expect(members).toHaveLength(2);
});

const DISCOVERY = 'https://discovery.example/0123';
const HERE = { ETCD_INITIAL_ADVERTISE_PEER_URLS: 'http://a:2380' };
it.each<[MemberEnv, string]>([
  [{ ETCD_DISCOVERY: DISCOVERY }, 'ETCD_INITIAL_ADVERTISE_PEER_URLS is not set'],
  [{ ETCD_DISCOVERY_SRV: 'a.example' }, 'ETCD_INITIAL_ADVERTISE_PEER_URLS is not set'],
  [{ ...HERE, ETCD_DISCOVERY: 'discovery.example/t' }, 'ETCD_DISCOVERY must be like'],
  [{ ...HERE, ETCD_DISCOVERY: 'https://discovery.example' }, 'ETCD_DISCOVERY must be like'],
  [{ ...HERE, ETCD_DISCOVERY_SRV: 'a b' }, 'ETCD_DISCOVERY_SRV must be a domain'],
  [{ ...HERE, ETCD_DISCOVERY_SRV_NAME: 'x' }, 'ETCD_DISCOVERY_SRV_NAME needs'],
  [
    { ...HERE, ETCD_DISCOVERY_SRV: 'a.example', ETCD_DISCOVERY_SRV_NAME: 'x y' },
    'ETCD_DISCOVERY_SRV_NAME must be letters',
  ],
  [
    { ...HERE, ETCD_DISCOVERY: DISCOVERY, ETCD_DISCOVERY_SRV: 'a.example' },
    'multiple discovery or bootstrap flags are set. ' +
      'Choose one of "initial-cluster", "discovery", "discovery-endpoints" or "discovery-srv"',
  ],
  [
    { ...HERE, ETCD_DISCOVERY: DISCOVERY, ETCD_INITIAL_CLUSTER: 'm1=http://a:2380' },
    'multiple discovery or bootstrap flags are set',
  ],
  [
    { ...HERE, ETCD_DISCOVERY: DISCOVERY, ETCD_INITIAL_CLUSTER_STATE: 'existing' },
    'discovery URL should not be set when joining existing initial cluster',
  ],
  [
    { ...HERE, ETCD_DISCOVERY: DISCOVERY, EDGETCD_IDENTITY_CLUSTER: 'm1=http://b:1' },
    'EDGETCD_IDENTITY_CLUSTER needs ETCD_INITIAL_CLUSTER',
  ],
  [
    { ...HERE, ETCD_INITIAL_CLUSTER: 'm1=http://b:2380' },
    '--initial-cluster has m1=http://b:2380 but missing from ' +
      '--initial-advertise-peer-urls=http://a:2380',
  ],
  [{ ETCD_INITIAL_ADVERTISE_PEER_URLS: 'http://a:1,http://b:1' }, 'must be one URL'],
  [{ EDGETCD_DNS_OVER_HTTPS: 'dns.example' }, 'EDGETCD_DNS_OVER_HTTPS must be a URL'],
  [{ ...HERE, ETCD_DISCOVERY: DISCOVERY, PEER_SECRET: '' }, 'PEER_SECRET is not set'],
])('rejects %j', (env, message) => {
  expect(() => memberConfig('c/m1', { ...PEERED, ...env })).toThrow(message);
});

it('a cluster from a discovery URL uses the URL as its token', () => {
  const { clusterToken, self } = memberConfig('c/m1', {
    ...PEERED,
    ...HERE,
    ETCD_DISCOVERY: DISCOVERY,
  });
  expect([clusterToken, self]).toEqual([DISCOVERY, { name: 'm1', url: 'http://a:2380' }]);
});
