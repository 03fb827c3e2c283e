import { expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { blocksOf, read, sectionOf } from '../manual/markdown.ts';
import { loadProduct, World } from '../owner_model/world.ts';
import { basic, post, ROOT, ROOT_PASSWORD, statusOf } from '../support/testing/passwords.ts';
import { THIS_CHECKOUT } from '../support/testing/site.ts';

/** The manual's steps to change a password, while a fleet of servers runs. */

const product = await loadProduct(THIS_CHECKOUT);
const PAGE = read('docs/operation/authentication.md');
const APP = { key_utf8: 'app/', prefix: true };
const ROOM = '/clusters/room';
const [OLD, NEW] = [basic('ann', 'secret'), basic('ann-2', 'another-secret')];
const TTL_SECONDS = 10;

/** A deployment of three members, whose owner has added the manual's user. */
async function storeIn(world: World, variables: object = { ETCD_ROOT_PASSWORD: ROOT_PASSWORD }) {
  const members = { ETCD_INITIAL_CLUSTER: 'm1=do://m1,m2=do://m2,m3=do://m3' };
  const worker = await world.worker('store', { ...members, ...variables });
  await world.logIn(worker, 'prod');
  const type = async (line: string) =>
    expect(await world.type(line), line).toMatchObject({ code: 0 });
  const follow = async (title: string, block = 0) => {
    const { code } = must(blocksOf(sectionOf(PAGE, title))[block], 'the section has the block');
    for (const [, line = ''] of code.matchAll(/^npx edgetcd (.*)$/gm)) await type(line);
  };
  const fetch = (url: unknown, init?: RequestInit) => worker.fetch(`${url}`, init, 'fetch');
  const site = { binding: { fetch } };
  const json = async <T>(...[path, token, body]: [string, string, object]) =>
    (await (await post(site, path, token, body)).json()) as T;
  await follow('Users and roles');
  await type('role grant-permission app readwrite clusters/room');

  /** @returns what a watch over a WebSocket has received so far */
  const watch = async (authorization: string, cluster = '', start_revision = 0) => {
    const headers = { upgrade: 'websocket', authorization };
    const socket = must((await fetch(`http://etcd${cluster}/v3/watch`, { headers })).webSocket, '');
    const received: string[] = [];
    socket.addEventListener('message', ({ data }) => received.push(`${data}`));
    socket.accept();
    socket.send(JSON.stringify({ create_request: { ...APP, start_revision } }));
    await world.clock.advance(100);
    return received;
  };
  return { worker, site, type, follow, json, watch };
}

const revisionsIn = (received: readonly string[]) =>
  [...received.join().matchAll(/"mod_revision":"(\d+)"/g)].map(([, revision]) => Number(revision));

it('a rotation deregisters no server, and then the old password gets no value', async () => {
  await using world = new World(product);
  const { site, type, follow, json, watch } = await storeIn(world);
  const logIn = (name: string, password: string) =>
    json<{ token?: string }>('/v3/auth/authenticate', '', { name, password });
  const oldToken = must((await logIn('ann', 'secret')).token, 'a token');
  const servers = [];
  for (const [i, token] of [OLD, OLD, oldToken].entries()) {
    const { ID } = await json<{ ID: string }>('/v3/lease/grant', token, { TTL: TTL_SECONDS });
    await json('/v3/kv/put', token, { key_utf8: `app/servers/${i}`, lease: ID });
    servers.push({ ID, token, watches: [] as string[][] });
  }
  for (const { token, watches } of servers) watches.push(await watch(token));
  const written: number[] = [];
  const run = async (seconds: number, fleet: readonly { ID: string; token: string }[]) => {
    for (let second = 0; second < seconds; second += 3) {
      await world.clock.advance(3_000);
      for (const { ID, token } of fleet) {
        const renewal = await json('/v3/lease/keepalive', token, { ID });
        expect(renewal).toMatchObject({ result: { TTL: `${TTL_SECONDS}` } });
      }
      const put = { key_utf8: 'app/setting' };
      const { header } = await json<{ header: { revision: string } }>('/v3/kv/put', ROOT, put);
      written.push(Number(header.revision));
    }
  };
  const inRoom = await watch(OLD, ROOM);
  await type('put app/a before --cluster room');
  await run(3, servers);
  expect(revisionsIn(inRoom)).toHaveLength(1);

  await follow('Rotate a password', 0);
  for (const server of servers) {
    await run(6, servers);
    await world.clock.advance(100);
    const { token } = await logIn('ann-2', 'another-secret');
    server.token = server.token === OLD ? NEW : must(token, 'a token');
    const last = must(revisionsIn(server.watches.flat()).at(-1), 'an event');
    // The old stream stays open, as that of somebody who has stolen the password would.
    server.watches.push(await watch(server.token, '', last + 1));
  }
  await follow('Rotate a password', 1);
  const lastBefore = written.at(-1);
  await run(limits.clusterAccessMs / 1_000 + 3, servers);
  await type('put app/a after --cluster room');
  await world.clock.advance(1_000);

  for (const { watches } of servers) {
    expect([...new Set(revisionsIn(watches.flat()))]).toEqual(written);
    expect(watches.flat().join()).not.toContain('DELETE');
    expect(revisionsIn(watches[0] ?? []).at(-1)).toBe(lastBefore);
  }
  const registered = { key_utf8: 'app/servers/', prefix: true };
  expect(await json('/v3/kv/range', NEW, registered)).toMatchObject({ count: '3' });
  expect(revisionsIn(inRoom)).toHaveLength(1);
  expect(await logIn('ann', 'secret')).not.toHaveProperty('token');

  const doorsWithValue = async (token: string) => {
    const key = { key: btoa('app/setting') };
    const get = async (path: string, accept = '*/*') => {
      const headers = { authorization: token, accept };
      return (await site.binding.fetch(`http://etcd${path}`, { headers })).status === 200;
    };
    const posted = async (path: string, body: object, headers = {}) =>
      (await statusOf(site, path, token, body, headers)) === 200;
    const etcd = new Etcd({ ...site, transport: 'session', auth: { token } });
    const doors = {
      range: await posted('/v3/kv/range', key),
      stale: await posted('/v3/kv/range', key, { 'x-edgetcd-max-staleness': '1000' }),
      txn: await posted('/v3/kv/txn', { success: [{ request_range: key }] }),
      connect: await posted('/etcdserverpb.KV/Range', key, { 'content-type': 'application/json' }),
      named: await posted(`${ROOM}/v3/kv/range`, key),
      keys: await get('/v3/keys/app/setting'),
      watch: revisionsIn(await watch(token, '', 1)).length > 0,
      session: await world.clock
        .hurry(etcd.call('/v3/kv/range', { key: Buffer.from('app/setting') }), 60_000)
        .then(Boolean, () => false),
    };
    etcd.close();
    return Object.entries(doors).flatMap(([door, hasValue]) => (hasValue ? [door] : []));
  };
  expect(await doorsWithValue(NEW)).toHaveLength(8);
  expect([await doorsWithValue(OLD), await doorsWithValue(oldToken)]).toEqual([[], []]);
});

it("a new password and a deploy end the watches of root's old password", async () => {
  await using world = new World(product);
  const { worker, type, watch } = await storeIn(world);
  const watches = [await watch(ROOT), await watch(ROOT, ROOM)];
  const countsAfterPuts = async () => {
    for (const flags of ['', ' --cluster room']) await type(`put app/a value${flags}`);
    await world.clock.advance(1_000);
    return watches.map((received) => revisionsIn(received).length);
  };
  await world.type('user passwd root --interactive=false', { input: 'newer' });
  expect(await countsAfterPuts()).toEqual([1, 1]);
  worker.deploy();
  watches.push(await watch(ROOT));
  expect(await countsAfterPuts()).toEqual([1, 1, 0]);
});

it('clients that have their password go on when authentication is enabled', async () => {
  await using world = new World(product);
  const { site, type, follow, json, watch } = await storeIn(world, {
    ALLOW_NONE_AUTHENTICATION: 'yes',
  });
  const etcd = new Etcd({ ...site, auth: { username: 'ann', password: 'secret' } });
  await etcd.put('app/a', 'open');
  const { ID } = await json<{ ID: string }>('/v3/lease/grant', OLD, { TTL: 60 });
  const earlier = await watch(OLD);
  await follow('Enable it on an open cluster');
  await etcd.put('app/a', 'closed');
  etcd.close();
  expect(await json('/v3/lease/keepalive', OLD, { ID })).toMatchObject({ result: { TTL: '60' } });
  expect(earlier.at(-1)).toMatch(/"canceled":true.*user name is empty/);
  const later = await watch(OLD);
  await type('put app/a again');
  await world.clock.advance(1_000);
  expect(revisionsIn(later)).toHaveLength(1);
});
