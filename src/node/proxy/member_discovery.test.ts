import { expect, test } from 'vitest';
import { MemberDiscovery, peersByDns, peersByToken } from './member_discovery.ts';
import { type MemberList, originOf, readMemberList } from './member_list.ts';

test('reads a list of members in each format', () => {
  const a = { name: 'a', peerURLs: ['http://a:2380'], clientURLs: ['http://a:2379/', 'unix://x'] };
  const learner = { peerURLs: ['http://l:2380'], clientURLs: ['http://l:2379'], isLearner: true };
  const wanted = { clusterId: 'ab', peerUrls: ['http://a:2380'], clientUrls: ['http://a:2379'] };
  expect(readMemberList(JSON.stringify([a, learner]), 'ab')).toEqual(wanted);
  const below = JSON.stringify({ header: { cluster_id: '171' }, members: [a, learner] });
  expect(readMemberList(below, null)).toEqual(wanted);
  expect(readMemberList(JSON.stringify({ members: [] }), null)).toEqual({
    clusterId: null,
    peerUrls: [],
    clientUrls: [],
  });
});

test.each(['', '<html>', '{}', '"x"', 'null', '{"members":3}'])('%j is not a list', (text) => {
  expect(readMemberList(text, null)).toBeNull();
});

test.each([
  ['http://a:1', 'http://a:1'],
  ['http://a:1/', 'http://a:1'],
  ['https://[::1]:2', 'https://[::1]:2'],
  ['do://m1', null],
  ['http://a:1/path', null],
  ['http://a:1/?x', null],
  ['', null],
])('the origin of %j is %j', (text, origin) => {
  expect(originOf(text)).toBe(origin);
});

test('finds the peer URLs that members have registered at a discovery service', async () => {
  const nodes = [
    { key: '/t/2', value: 'b=http://b:2380,b=https://b:2381', createdIndex: 9 },
    { key: '/t/_config', dir: true, createdIndex: 1 },
    { key: '/t/3', value: 'rubbish', createdIndex: 3 },
    { key: '/t/1', value: 'a=http://a:2380', createdIndex: 4 },
  ];
  const found = (response: Response) => peersByToken('http://d/t', async () => response);
  expect(await found(Response.json({ action: 'get', node: { key: '/t', nodes } }))).toEqual([
    ...['http://a:2380', 'http://b:2380', 'https://b:2381'],
  ]);
  expect(await found(new Response('busy', { status: 503 }))).toEqual([]);
});

/** A cluster whose URLs return the lists of the test. */
function fakeCluster(lists: Record<string, MemberList>) {
  const requests: string[] = [];
  const list = async (url: string, search: string) => {
    requests.push(`${search} ${url}`);
    return lists[url] ?? null;
  };
  return { requests, lists, lookups: { list, resolve: async () => Object.keys(lists) } };
}

const listOf = (clusterId: string, ...names: string[]): MemberList => ({
  clusterId,
  peerUrls: names.map((name) => `http://${name}:2380`),
  clientUrls: names.map((name) => `http://${name}:2379`),
});

test('finds client URLs by peer URLs, also after the initial members are gone', async () => {
  const { requests, lookups, lists } = fakeCluster({ 'http://b:2380': listOf('1', 'b', 'c') });
  const start = { kind: 'peers', urls: ['http://a:2380', 'http://b:2380'] } as const;
  const finder = new MemberDiscovery(start, lookups);
  expect(await finder.find()).toEqual(['http://b:2379', 'http://c:2379']);
  expect(requests).toEqual(['peers http://a:2380', 'peers http://b:2380']);
  delete lists['http://b:2380'];
  lists['http://c:2380'] = listOf('1', 'c', 'd');
  expect(await finder.find()).toEqual(['http://c:2379', 'http://d:2379']);
  delete lists['http://c:2380'];
  expect(await finder.find()).toEqual(['http://c:2379', 'http://d:2379']);
});

test('ignores the members of another cluster', async () => {
  const { lookups, lists } = fakeCluster({ 'http://a:2380': listOf('1', 'a') });
  const finder = new MemberDiscovery({ kind: 'peers', urls: ['http://a:2380'] }, lookups);
  expect(await finder.find()).toEqual(['http://a:2379']);
  lists['http://a:2380'] = listOf('2', 'x');
  expect(await finder.find()).toEqual(['http://a:2379']);
});

test('uses endpoints with and without a list of members', async () => {
  const start = { kind: 'clients', urls: ['http://lb:80'] } as const;
  expect(await new MemberDiscovery(start, fakeCluster({}).lookups).find()).toEqual([
    'http://lb:80',
  ]);
  const { lookups } = fakeCluster({ 'http://lb:80': listOf('1', 'a', 'b') });
  expect(await new MemberDiscovery(start, lookups).find()).toEqual([
    ...['http://a:2379', 'http://b:2379', 'http://lb:80'],
  ]);
});

test('does not leave the path of a named cluster', async () => {
  const url = 'http://lb:80/clusters/room-42';
  const { requests, lookups } = fakeCluster({ [url]: listOf('1', 'a') });
  const finder = new MemberDiscovery({ kind: 'clients', urls: [url] }, lookups);
  expect([await finder.find(), requests]).toEqual([[url], []]);
});

test('resolves a DNS name at each search', async () => {
  const { requests, lookups, lists } = fakeCluster({});
  const name = { domain: 'edge.example', suffix: '' };
  const finder = new MemberDiscovery({ kind: 'srv', name }, lookups);
  expect(await finder.find()).toEqual([]);
  lists['http://a:2380'] = listOf('1', 'a');
  expect(await finder.find()).toEqual(['http://a:2379']);
  expect(requests).toEqual(['peers http://a:2380']);
});

test('reads the SRV records of https and http, with and without a suffix', async () => {
  const requests: string[] = [];
  const lookup = async (name: string) => {
    requests.push(name);
    if (name.startsWith('_etcd-server-ssl')) throw new Error('queryData ENOTFOUND');
    return ['10 5 2380 a.edge.example.', '10 5 2381 b.edge.example', 'nonsense'];
  };
  expect(await peersByDns({ domain: 'edge.example', suffix: 'blue' }, lookup)).toEqual([
    ...['http://a.edge.example:2380', 'http://b.edge.example:2381'],
  ]);
  await peersByDns({ domain: 'edge.example', suffix: '' }, lookup);
  expect(requests).toEqual([
    '_etcd-server-ssl-blue._tcp.edge.example',
    '_etcd-server-blue._tcp.edge.example',
    '_etcd-server-ssl._tcp.edge.example',
    '_etcd-server._tcp.edge.example',
  ]);
});
