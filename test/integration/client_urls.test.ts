import { once } from 'node:events';
import { text as bodyOf } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { Endpoint } from '../../src/node/front/endpoints.ts';
import { releaseOf, Site } from '../support/testing/site.ts';

const release = await releaseOf();

async function open(variables = {}) {
  const site = new Site(release, 3, variables);
  onTestFinished(() => site[Symbol.asyncDispose]());
  await site.hurry(site.client().put('a', ''));
  const text = (url: string, init = {}) =>
    site.hurry(site.binding.fetch(url, init).then((response) => response.text()));
  const urls = async (url: string, init = {}): Promise<string[]> => {
    const { members } = JSON.parse(await text(url, init));
    return members.map(({ clientURLs = [] }) => clientURLs.join());
  };
  const post = (url: string, headers = {}, body = {}) =>
    urls(url, { method: 'POST', body: JSON.stringify(body), headers });
  return { site, text, urls, post };
}

const LIST = '/v3/cluster/member/list';
const thrice = (url: string) => [url, url, url];

it('a deployment advertises to each caller the URL that it has used', async () => {
  const { site, text, urls, post } = await open();
  const proxied = { 'x-forwarded-host': 'proxy.test:8443, inner', 'x-forwarded-proto': 'https' };
  const malformed = { 'x-forwarded-host': 'a/b"', 'x-forwarded-proto': 'ftp' };
  expect(await post(`http://a.test${LIST}`, proxied)).toEqual(thrice('https://proxy.test:8443'));
  expect(await post(`http://a.test${LIST}`, malformed)).toEqual(thrice('http://a.test'));
  const connect = 'https://b.test/etcdserverpb.Cluster/MemberList';
  expect(await post(connect, { 'content-type': 'application/json' })).toEqual(
    thrice('https://b.test'),
  );
  expect(await urls('http://c.test:81/v2/members')).toEqual(thrice('http://c.test:81'));
  expect(await text('http://d.test/v2/machines')).toBe('http://d.test');
  const inSession = await site.hurry(site.client({ transport: 'session' }).cluster.memberList());
  expect(inSession.flatMap(({ clientURLs }) => clientURLs)).toHaveLength(3);

  await site.hurry(site.client().clusters.create('room'));
  expect(await post(`http://a.test/clusters/room${LIST}`)).toContain('http://a.test/clusters/room');
  const learner = { peerURLs: ['do://m4'], isLearner: true };
  const added = await post('http://a.test/v3/cluster/member/add', {}, learner);
  expect(added.sort()).toEqual(['', ...thrice('http://a.test')]);
});

it('a proxy of one named cluster advertises its own root', async () => {
  const { site } = await open();
  await site.hurry(site.client({ cluster: 'room' }).put('a', ''));
  const endpoint = new Endpoint(`${await site.url()}/clusters/room`);
  const headers = ['Host', endpoint.host, 'X-Forwarded-Host', 'proxy.test'];
  const sent = endpoint.request('POST', LIST, [...headers, 'Content-Length', '2']).end('{}');
  const [response] = await once(sent, 'response');
  expect(await bodyOf(response)).toContain('"clientURLs":["http://proxy.test"]');
});

it('a setting replaces that URL', async () => {
  const { site, post } = await open({ ETCD_ADVERTISE_CLIENT_URLS: 'https://set.test:443' });
  await site.clock.advance(2_000);
  expect(await post(`http://a.test${LIST}`)).toEqual(thrice('https://set.test:443'));
});
