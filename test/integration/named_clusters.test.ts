import { SignJWT } from 'jose';
import { afterEach, expect, it } from 'vitest';
import { limits } from '../../src/shared/config.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import {
  type Gateway,
  NamedClusterSite,
  type ObjectCall,
  reliable,
} from '../support/testing/named_clusters.ts';

const sites: NamedClusterSite[] = [];
afterEach(() => {
  for (const site of sites.splice(0)) site.close();
});

function open(variables: Readonly<Record<string, string>> = {}): NamedClusterSite {
  const site = new NamedClusterSite({ EDGETCD_CLUSTERS: 'open', ...variables }, reliable);
  sites.push(site);
  return site;
}

const post = (body: object) => ({ method: 'POST', body: JSON.stringify(body) });

const FIRST_USES = {
  'a put': ['/v3/kv/put', post({ key_utf8: 'a' }), 200],
  'a watch': ['/v3/watch', post({ create_request: { key_utf8: 'a' } }), 200],
  'a lock': ['/v3/lock/lock', post({ name_utf8: 'a' }), 200],
  'a WebSocket': ['/v3/watch', { headers: { upgrade: 'websocket' } }, 101],
  'a session': ['/v3/session', { headers: { upgrade: 'websocket' } }, 101],
  'server-sent events': ['/v3/watch?key_utf8=a', { headers: { accept: 'text/event-stream' } }, 200],
  'a v2 put': ['/v2/keys/a?value=1', { method: 'PUT' }, 201],
  'a v2 wait': ['/v2/keys/a?wait=true', {}, 200],
} as const;

it.each(Object.entries(FIRST_USES))('%s creates the cluster', async (_, [path, init, status]) => {
  const gateway = open().openGateway();
  const response = await gateway.fetch(`/clusters/new${path}`, init);
  if (response.status !== status) expect(await response.text()).toBe('');
  expect(response.status).toBe(status);
  await response.body?.cancel();
});

it('a cluster of three members serves as soon as it is created', async () => {
  const gateway = open().openGateway();
  const created = await gateway.fetch('/clusters/new', { method: 'PUT', body: '{"members":3}' });
  expect(created.status).toBe(201);
  const response = await gateway.fetch('/clusters/new/v3/kv/put', post({ key_utf8: 'a' }));
  expect([response.status, await response.text()]).toEqual([200, expect.any(String)]);
});

it('a user of one cluster is nobody in that of the deployment', async () => {
  const key = 'a secret of more than thirty-two bytes';
  const gateway = open({ ETCD_AUTH_TOKEN: `jwt,sign-method=HS256,priv-key=${key}` }).openGateway();
  const root = { name: 'root', password: 'secret' };
  for (const [path, body] of [
    ['user/add', root],
    ['user/grant', { user: 'root', role: 'root' }],
    ['enable', {}],
  ] as const) {
    expect((await gateway.fetch(`/v3/auth/${path}`, post(body))).status).toBe(200);
  }
  // The revision in a token must not be older than that of the cluster that accepts it.
  const others = Object.fromEntries(['a', 'b', 'c'].map((name) => [name, {}]));
  const users = { ...others, root: { password: root.password } };
  const created = { method: 'PUT', body: JSON.stringify({ users }) };
  expect((await gateway.fetch('/clusters/mine', created)).status).toBe(201);
  const login = await gateway.fetch('/clusters/mine/v3/auth/authenticate', post(root));
  const { token } = (await login.json()) as { readonly token: string };
  const headers = { authorization: token };
  const read = (path: string) =>
    gateway.fetch(`${path}/v3/kv/range`, { ...post({ key_utf8: 'a' }), headers });
  expect([(await read('/clusters/mine')).status, (await read('')).status]).toEqual([200, 401]);
});

it.each([
  ['that may not leave its jurisdiction', { jurisdiction: 'eu' }, 1, 1],
  ['with large values', {}, 8, 1_000_000],
  ['with a limit on its requests', { limits: { requests_per_second: 3 } }, 300, 1],
])('copies a cluster %s', async (_, options, keys, bytes) => {
  const gateway = open().openGateway();
  const create = { method: 'PUT', body: JSON.stringify(options) };
  const created = await gateway.fetch('/clusters/old', create);
  const { jurisdiction } = (await created.json()) as { readonly jurisdiction: string | null };
  const put = { value_utf8: 'v'.repeat(bytes) };
  const puts = Array.from({ length: keys }, (_, i) => ({
    request_put: { ...put, key_utf8: `${i}` },
  }));
  while (puts.length > 0) {
    const success = puts.splice(0, bytes > 1 ? 1 : 100);
    await expectStatus(await gateway.fetch('/clusters/old/v3/kv/txn', post({ success })), 200);
  }
  const copied = await gateway.fetch('/clusters/old/copy', post({ to: 'new' }));
  await expectStatus(copied.clone(), 201);
  expect(await copied.json()).toMatchObject({ jurisdiction });
  const all = { key: 'AA==', range_end: 'AA==', count_only: true };
  const read = await gateway.fetch('/clusters/new/v3/kv/range', post(all));
  expect(await read.json()).toMatchObject({ count: String(keys) });
});

/** A deployment in which the creation of the cluster `new` with three members is interrupted. */
async function interrupted() {
  let isLost = true;
  const site = new NamedClusterSite(
    { EDGETCD_CLUSTERS: 'open' },
    async ({ to, method }, deliver) => {
      const reply = await deliver();
      if (isLost && method === 'cluster' && /m[23]$/.test(to.name)) throw new Error('lost');
      return reply;
    },
  );
  sites.push(site);
  const gateway = site.openGateway();
  const create = { method: 'PUT', body: '{"members":3}' };
  await expectStatus(await gateway.fetch('/clusters/new', create), 503, /lost/);
  isLost = false;
  return { site, gateway };
}

it('a cluster whose creation was interrupted has no limits to change', async () => {
  const { gateway } = await interrupted();
  const change = { method: 'PATCH', body: '{"limits":{"watchers":null}}' };
  await expectStatus(await gateway.fetch('/clusters/new', change), 503, /repeat PUT/);
  await expectStatus(await gateway.fetch('/clusters/new/v3/kv/put', post({ key_utf8: 'a' })), 200);
});

it('the first member completes a creation that nobody repeats', async () => {
  const { site, gateway } = await interrupted();
  await site.clock.advance(2 * limits.wakeRetryMs);
  await expectStatus(await gateway.fetch('/clusters/new/health'), 200);
});

async function expectStatus(response: Response, status: number, text = /^/): Promise<void> {
  expect([response.status, await response.text()]).toEqual([status, expect.stringMatching(text)]);
}

it('members describe their cluster without its users', async () => {
  const replies: unknown[] = [];
  const site = new NamedClusterSite({ EDGETCD_CLUSTERS: 'open' }, async (_, deliver) => {
    const reply = await deliver();
    replies.push(reply);
    return reply;
  });
  sites.push(site);
  const gateway = site.openGateway();
  const create = { method: 'PUT', body: '{"users":{"ann":{"password":"secret"}}}' };
  await expectStatus(await gateway.fetch('/clusters/new', create), 201);
  replies.length = 0;
  await expectStatus(await gateway.fetch('/clusters/new'), 200);
  expect(JSON.stringify(replies)).not.toContain('ann');
});

it('a new cluster accepts the tokens that are signed after its creation', async () => {
  const key = 'a secret of more than thirty-two bytes';
  const site = new NamedClusterSite(
    { EDGETCD_CLUSTERS: 'on', EDGETCD_OPERATOR_TOKEN: 'operator', EDGETCD_CLUSTER_KEY: key },
    reliable,
  );
  sites.push(site);
  const gateway = site.openGateway();
  const nowSeconds = () => site.clock.nowMs() / 1_000;
  const token = () =>
    new SignJWT({ cluster: 'new', role: 'root' })
      .setProtectedHeader({ alg: 'HS256' })
      .setIssuedAt(Math.floor(nowSeconds()))
      .setExpirationTime(Math.floor(nowSeconds()) + 60)
      .sign(utf8(key));
  const use = async (authorization: string) => {
    const init = { ...post({ key_utf8: 'a' }), headers: { authorization } };
    return (await gateway.fetch('/clusters/new/v3/kv/range', init)).status;
  };
  const headers = { authorization: 'operator' };
  await expectStatus(await gateway.fetch('/clusters/new', { method: 'PUT', headers }), 201);
  const older = await token();
  await site.clock.advance(1_000 - (site.clock.nowMs() % 1_000));
  await expectStatus(await gateway.fetch('/clusters/new', { method: 'DELETE', headers }), 204);
  await expectStatus(await gateway.fetch('/clusters/new', { method: 'PUT', headers }), 201);
  expect([await use(older), await use(await token())]).toEqual([401, 200]);
});

it('a member of a cluster cannot move to an address outside of the deployment', async () => {
  const gateway = open().openGateway();
  const call = (method: string, body: object) =>
    gateway.fetch(`/clusters/new/v3/cluster/member/${method}`, post(body));
  const added = await call('add', { peerURLs: ['do://m2'], isLearner: true });
  const { ID } = ((await added.json()) as { readonly member: { readonly ID: string } }).member;
  const peerURLs = ['http://peer.invalid:2380'];
  await expectStatus(await call('update', { ID, peerURLs }), 400, /has to be do:/);
  const headers = { 'content-type': 'application/json' };
  const byV2 = { ...post({ peerURLs }), method: 'PUT', headers };
  const path = `/clusters/new/v2/members/${BigInt(ID).toString(16)}`;
  expect((await gateway.fetch(path, byV2)).ok).toBe(false);
  expect(await (await call('list', {})).text()).not.toContain('peer.invalid');
});

async function json<T>(response: Promise<Response>): Promise<T> {
  await expectStatus((await response).clone(), 200);
  return (await response).json() as T;
}

const COUNT = post({ key: 'AA==', range_end: 'AA==', count_only: true });

it('a copy has the users of its source, also those that were added later', async () => {
  const gateway = open().openGateway();
  const roles = { reader: [{ permType: 'READ', key_utf8: 'a' }] };
  await gateway.fetch('/clusters/old', { ...post({ roles }), method: 'PUT' });
  const ann = { name: 'ann', password: 'secret' };
  for (const [path, body] of [
    ['auth/user/add', ann],
    ['auth/user/grant', { user: 'ann', role: 'reader' }],
    ['kv/put', { key_utf8: 'a' }],
  ] as const) {
    await json(gateway.fetch(`/v3/${path}`, post(body), { cluster: 'old', role: 'root' }));
  }
  await expectStatus(await gateway.fetch('/clusters/old/copy', post({ to: 'new' })), 201);
  const read = (key_utf8: string, headers = {}) =>
    gateway.fetch('/clusters/new/v3/kv/range', { ...post({ key_utf8 }), headers });
  await expectStatus(await read('a'), 400, /user name is empty/);
  const login = gateway.fetch('/clusters/new/v3/auth/authenticate', post(ann));
  const { token: authorization } = await json<{ token: string }>(login);
  await expectStatus(await read('a', { authorization }), 200, /"kvs"/);
  await expectStatus(await read('b', { authorization }), 403);
});

it('options and the revision of a copy are whole numbers in any form', async () => {
  const gateway = open().openGateway();
  const send = (method: string, path: string, body: string) =>
    gateway.fetch(`/clusters/${path}`, { method, body });
  await expectStatus(await send('PUT', 'old', '{"members":1.00000000000000000001}'), 400);
  const options = '{"members":1.0,"limits":{"watchers":5e1}}';
  await expectStatus(await send('PUT', 'old', options), 201, /"watchers":50/);
  const copy = (to: string, revision: string) =>
    send('POST', 'old/copy', `{"to":"${to}","revision":${revision}}`);
  for (const revision of ['1.5', '1.00000000000000000001', '0', '1e999999', '[1]', '""']) {
    await expectStatus(await copy('new', revision), 400, /the body must be/);
  }
  for (const [i, revision] of ['1.0', '"10e-1"', 'null'].entries()) {
    await expectStatus(await copy(`new${i}`, revision), 201);
  }
});

it('a copy has no limit of the template that its source lacks', async () => {
  const EDGETCD_CLUSTER_TEMPLATE = '{"limits":{"bytes":100000,"watchers":5}}';
  const gateway = open({ EDGETCD_CLUSTER_TEMPLATE }).openGateway();
  await gateway.fetch('/clusters/old', { ...post({ limits: { bytes: null } }), method: 'PUT' });
  const large = post({ key_utf8: 'a', value_utf8: 'v'.repeat(200_000) });
  await json(gateway.fetch('/clusters/old/v3/kv/put', large));
  const copy = await gateway.fetch('/clusters/old/copy', post({ to: 'new' }));
  await expectStatus(copy, 201, /"limits":\{"watchers":5\}/);
});

it('a copy has no user of the template if its source needs no login', async () => {
  const EDGETCD_CLUSTER_TEMPLATE = '{"users":{"ann":{"password":"secret"}}}';
  const gateway = open({ EDGETCD_CLUSTER_TEMPLATE }).openGateway();
  await gateway.fetch('/clusters/old', { ...post({ users: {} }), method: 'PUT' });
  await json(gateway.fetch('/clusters/old/v3/kv/put', post({ key_utf8: 'a' })));
  await expectStatus(await gateway.fetch('/clusters/old/copy', post({ to: 'new' })), 201);
  await expectStatus(await gateway.fetch('/clusters/new/v3/kv/range', COUNT), 200, /"count":"1"/);
});

it('a copy fails rather than lack the limits of a source that does not respond', async () => {
  let losses = 0;
  const site = new NamedClusterSite({ EDGETCD_CLUSTERS: 'open' }, ({ to }, deliver) =>
    to.name.includes('/old/') && losses-- > 0 ? Promise.reject(new Error('lost')) : deliver(),
  );
  sites.push(site);
  const gateway = site.openGateway();
  await gateway.fetch('/clusters/old', { ...post({ limits: { watchers: 5 } }), method: 'PUT' });
  losses = 1;
  const copy = () =>
    site.clock.hurry(gateway.fetch('/clusters/old/copy', post({ to: 'new' })), 60_000);
  await expectStatus(await copy(), 503);
  await expectStatus(await copy(), 201, /"limits":\{"watchers":5\}/);
});

it('keys in a copy end with their leases, and those of ended leases stay behind', async () => {
  const site = open();
  const gateway = site.openGateway();
  const call = (path: string, body: object) =>
    json(gateway.fetch(`/clusters/old/${path}`, post(body)));
  for (const ID of ['1', '2']) await call('v3/lease/grant', { ID, TTL: '5' });
  for (const lease of ['0', '1', '2']) await call('v3/kv/put', { key_utf8: lease, lease });
  await call('v3/lease/revoke', { ID: '2' });
  const copy = post({ to: 'new', revision: '4' });
  await expectStatus(await gateway.fetch('/clusters/old/copy', copy), 201);
  const count = () => json(gateway.fetch('/clusters/new/v3/kv/range', COUNT));
  expect(await count()).toMatchObject({ count: '2' });
  await site.clock.advance(10_000);
  expect(await count()).toMatchObject({ count: '1' });
});

it('a copy takes the largest value that a put accepts', async () => {
  const gateway = open({ ETCD_MAX_REQUEST_BYTES: '1000' }).openGateway();
  const put = (bytes: number) =>
    gateway.fetch('/clusters/old/v3/kv/put', post({ key: 'AQ==', value_utf8: 'v'.repeat(bytes) }));
  expect([(await put(995)).status, (await put(994)).status]).toEqual([400, 200]);
  await expectStatus(await gateway.fetch('/clusters/old/copy', post({ to: 'new' })), 201);
});

it('an interrupted copy serves no client, until the same request completes it', async () => {
  let isCreated = false;
  const site = new NamedClusterSite({ EDGETCD_CLUSTERS: 'open' }, async ({ from, to }, deliver) => {
    if (from !== gateway.isolate) return deliver();
    if (isCreated) throw new Error('too many subrequests');
    isCreated = to.name.includes('/new/');
    return deliver();
  });
  sites.push(site);
  const gateway = site.openGateway();
  await json(gateway.fetch('/clusters/old/v3/kv/put', post({ key_utf8: 'a' })));
  const copying = gateway.fetch('/clusters/old/copy', post({ to: 'new' }));
  await expectStatus(await site.clock.hurry(copying, 60_000), 503, /subreq/);
  const other = site.openGateway();
  await expectStatus(await other.fetch('/clusters/new/v3/kv/range', COUNT), 400, /not complete/);
  await expectStatus(await other.fetch('/clusters/new'), 200, /"incomplete":true/);
  const again = await other.fetch('/clusters/new/copy', post({ to: 'third' }));
  await expectStatus(again, 400, /not complete/);
  await expectStatus(await other.fetch('/clusters/old/copy', post({ to: 'new' })), 201);
  const read = other.fetch('/clusters/new/v3/kv/range', COUNT);
  expect(await json(read)).toMatchObject({ count: '1' });
  await expectStatus(await other.fetch('/clusters/old/copy', post({ to: 'new' })), 409);
});

/** A deployment with the cluster `old`, whose gateway loses the reply to the step of a copy. */
async function losingStep(meanwhile: (other: Gateway) => Promise<void>) {
  let calls = 0;
  const site = new NamedClusterSite({ EDGETCD_CLUSTERS: 'open' }, async ({ from, to }, deliver) => {
    const reply = await deliver();
    // The first call creates the copy.
    if (from !== gateway.isolate || !to.name.includes('/new/') || ++calls !== 2) return reply;
    await meanwhile(site.openGateway());
    throw new Error('lost');
  });
  sites.push(site);
  const gateway = site.openGateway();
  await json(gateway.fetch('/clusters/old/v3/kv/put', post({ key_utf8: 'a' })));
  return { site, gateway };
}

const PUT_B = post({ key_utf8: 'b' });

it('a copy whose last reply is lost succeeds, and keeps the writes of its clients', async () => {
  const { site, gateway } = await losingStep(async (other) => {
    await json(other.fetch('/clusters/new/v3/kv/put', PUT_B));
  });
  const copying = gateway.fetch('/clusters/old/copy', post({ to: 'new' }));
  const { status } = await site.clock.hurry(copying, 60_000);
  expect(await json(gateway.fetch('/clusters/new/v3/kv/range', COUNT))).toMatchObject({
    count: '2',
  });
  expect(status).toBe(201);
});

it('a copy that fails leaves a later cluster of its name alone', async () => {
  const { site, gateway } = await losingStep(async (other) => {
    await expectStatus(await other.fetch('/clusters/new', { method: 'DELETE' }), 204);
    await expectStatus(await other.fetch('/clusters/new', { method: 'PUT' }), 201);
  });
  const copying = gateway.fetch('/clusters/old/copy', post({ to: 'new' }));
  await expectStatus(await site.clock.hurry(copying, 60_000), 503, /lost/);
  await expectStatus(await gateway.fetch('/clusters/new'), 200);
});

it.each([
  ['is deleted if it cannot read its source', /\/old\//, 404],
  ['stays if one of its members may have served clients', /\/new\/m3$/, 200],
])('a copy that fails %s', async (_, lossy, status) => {
  let joins = 0;
  const variables = { EDGETCD_CLUSTERS: 'open', EDGETCD_CLUSTER_TEMPLATE: '{"members":3}' };
  const site = new NamedClusterSite(variables, async ({ from, to, method }, deliver) => {
    const reply = await deliver();
    if (from === gateway.isolate || !lossy.test(to.name) || !isCopying) return reply;
    // The first call of this kind founds the cluster.
    if (method === 'call' || (method === 'cluster' && ++joins === 2)) throw new Error('lost');
    return reply;
  });
  sites.push(site);
  const gateway = site.openGateway();
  let isCopying = false;
  await expectStatus(await gateway.fetch('/clusters/old', { method: 'PUT' }), 201);
  isCopying = true;
  const copy = () =>
    site.clock.hurry(gateway.fetch('/clusters/old/copy', post({ to: 'new' })), 60_000);
  await expectStatus(await copy(), 503);
  await expectStatus(await gateway.fetch('/clusters/new'), status);
  isCopying = false;
  await expectStatus(await copy(), 201);
});

it('a new gateway sends a request only into the jurisdiction of its cluster', async () => {
  const calls: ObjectCall[] = [];
  const site = new NamedClusterSite({ EDGETCD_CLUSTERS: 'open' }, (call, deliver) => {
    calls.push(call);
    return deliver();
  });
  sites.push(site);
  const create = { method: 'PUT', body: '{"jurisdiction":"eu"}' };
  await expectStatus(await site.openGateway().fetch('/clusters/new', create), 201);
  const [inside] = site.objectsOf('new');
  for (const [path, init] of [
    ['health', {}],
    ['metrics', {}],
    ['v3/maintenance/snapshot', post({})],
    ['v3/kv/put', post({ key_utf8: 'a' })],
  ] as const) {
    await expectStatus(await site.openGateway().fetch(`/clusters/new/${path}`, init), 200);
  }
  const outside = calls.filter(({ to }) => to !== inside && to.name === inside?.name);
  expect(new Set(outside.map(({ method }) => method))).toEqual(new Set(['cluster']));
});

it('members are created where the template says, and m1 stays one of them', async () => {
  const site = open({ EDGETCD_CLUSTER_TEMPLATE: '{"locations":["weur","enam","wnam"]}' });
  const gateway = site.openGateway();
  const call = (method: string, body: object) =>
    gateway.fetch(`/clusters/new/v3/cluster/member/${method}`, post(body));
  const { members } = await json<{ members: { ID: string; peerURLs: string[] }[] }>(
    call('list', {}),
  );
  const hints = ['m1', 'm2', 'm3'].map((name) => site.hints.get(`edgetcd/clusters/new/${name}`));
  expect(hints).toEqual(['weur', 'enam', 'wnam']);
  const { ID } = members.find(({ peerURLs }) => peerURLs[0] === 'do://m1') ?? {};
  await expectStatus(await call('remove', { ID }), 400, /must stay/);
  await expectStatus(await call('update', { ID, peerURLs: ['do://m9'] }), 400, /must stay/);
  await expectStatus(await gateway.fetch('/clusters/new/copy', post({ to: 'copy' })), 201);
  for (const name of ['m1', 'm2', 'm3']) {
    const init = { ...COUNT, headers: { 'x-etcd-endpoint': name } };
    // A copy needs only a quorum, so the third member may still be starting.
    const health = () => gateway.fetch('/clusters/copy/health', { headers: init.headers });
    await expect.poll(async () => (await health()).status, { timeout: 30_000 }).toBe(200);
    await expectStatus(await gateway.fetch('/clusters/copy/v3/kv/range', init), 200);
  }
});
