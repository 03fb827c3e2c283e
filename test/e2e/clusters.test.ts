import { afterAll, beforeAll, expect, it } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { eventually, freeFirstPort, type RunningCluster, Workshop } from './cluster.ts';

const workshop = new Workshop();
let running: RunningCluster;

beforeAll(async () => {
  running = await workshop.launch({
    dataDir: workshop.dataDir(),
    port: await freeFirstPort(),
    env: { EDGETCD_CLUSTERS: 'open' },
  });
}, 60_000);
afterAll(() => workshop.clear());

/** @param member the place of the endpoint: each one serves all clusters */
async function send(method: string, path: string, body?: object, member = 0) {
  const url = must(running.endpoints[member], 'a member') + path;
  const init = body === undefined ? {} : { body: JSON.stringify(body) };
  const response = await fetch(url, { method, ...init });
  const text = await response.text();
  return { status: response.status, reply: text === '' ? {} : JSON.parse(text) };
}

const put = (cluster: string, value: string, member = 0) =>
  send('POST', `/clusters/${cluster}/v3/kv/put`, { key_utf8: 'k', value_utf8: value }, member);

async function get(cluster: string, member = 0): Promise<string | undefined> {
  const path = `/clusters/${cluster}/v3/kv/range?utf8=true`;
  const { reply } = await send('POST', path, { key_utf8: 'k' }, member);
  return reply.kvs?.[0].value_utf8;
}

it('keeps the clusters apart, at every endpoint', async () => {
  await Promise.all(['a', 'b', 'c'].map((name, i) => put(name, `of ${name}`, i)));
  for (const name of ['a', 'b', 'c']) {
    for (const member of [0, 1, 2]) expect(await get(name, member)).toBe(`of ${name}`);
  }
  const { reply } = await send('POST', '/v3/kv/range', { key_utf8: 'k' });
  expect(reply.kvs).toBeUndefined();
});

it('keeps their data when the process dies', async () => {
  await put('durable', 'kept');
  await running.killAndAwaitReturn('m1');
  await eventually('the cluster serves', 20_000, async () => {
    return (await get('durable', 1).catch(() => undefined)) === 'kept';
  });
}, 60_000);

it('deletes a cluster for good, also one of three members', async () => {
  expect((await send('PUT', '/clusters/three', { members: 3 })).status).toBe(201);
  expect((await send('PUT', '/clusters/three')).status).toBe(409);
  expect((await put('three', 'first')).status).toBe(200);
  expect((await send('DELETE', '/clusters/three')).status).toBe(204);
  const late = await put('three', 'late');
  expect([late.status, late.reply.message]).toEqual([404, expect.stringMatching(/was deleted/)]);
  expect((await send('GET', '/clusters/three')).status).toBe(404);
  expect((await send('PUT', '/clusters/three')).reply.members).toHaveLength(1);
  expect(await get('three')).toBeUndefined();
}, 60_000);

it('grows from one member to three while it serves', async () => {
  await put('growing', '0');
  for (const name of ['m2', 'm3']) {
    const body = { peerURLs: [`do://${name}`] };
    const path = '/clusters/growing/v3/cluster/member/add';
    await eventually(`${name} is added`, 20_000, async () => {
      return (await send('POST', path, body)).status === 200;
    });
    expect((await put('growing', name)).status).toBe(200);
  }
  await eventually('all members have a name', 20_000, async () => {
    const { reply } = await send('POST', '/clusters/growing/v3/cluster/member/list', {});
    return reply.members.every(({ name }: { name?: string }) => name !== undefined);
  });
  const { reply } = await send('GET', '/clusters/growing');
  expect(reply.members.map(({ name }: { name: string }) => name)).toEqual(['m1', 'm2', 'm3']);
  expect(await get('growing')).toBe('m3');
}, 60_000);

it('copies the keys of a revision, and lists clusters by pages', async () => {
  const { reply } = await put('source', 'old');
  await put('source', 'new');
  const copy = { to: 'source-copy', revision: reply.header.revision };
  expect((await send('POST', '/clusters/source/copy', copy)).status).toBe(201);
  expect([await get('source-copy'), await get('source')]).toEqual(['old', 'new']);
  const first = await send('GET', '/clusters?prefix=source&limit=1');
  expect(first.reply).toMatchObject({ clusters: [{ name: 'source' }], next: 'source' });
  const second = await send('GET', '/clusters?prefix=source&after=source');
  expect(second.reply.clusters).toMatchObject([{ name: 'source-copy' }]);
  expect(second.reply.next).toBeUndefined();
});

it('applies the limits of a cluster', async () => {
  await send('PUT', '/clusters/small', { limits: { watchers: 1, requests_per_second: 5 } });
  const statuses = await Promise.all(Array.from({ length: 40 }, () => put('small', 'x')));
  const refused = statuses.filter(({ status }) => status === 429);
  expect(refused.length).toBeGreaterThan(20);
  expect(refused[0]?.reply.message).toMatch(/requests/);
  await send('PATCH', '/clusters/small', { limits: { requests_per_second: null } });
  await eventually('there is no limit', 10_000, async () => {
    const all = await Promise.all(Array.from({ length: 40 }, () => put('small', 'x')));
    return all.every(({ status }) => status === 200);
  });
});
