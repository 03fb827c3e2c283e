import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Code, Etcd, type EtcdOptions } from '../../src/client/index.ts';
import { POLL } from '../support/polls.ts';
import { builtModule } from '../support/testing/build.ts';

/** How a Worker gets into a deployment that has a root password. */

const { createCluster } = await builtModule();
const PRODUCTION = {
  ALLOW_NONE_AUTHENTICATION: '',
  ETCD_ROOT_PASSWORD: 'secret',
  EDGETCD_BINDING_ROLES: 'root, app',
  EDGETCD_CLUSTER_TEMPLATE: '{"roles":{"app":[{"permType":"READ","key_utf8":"a"}]}}',
};
const ROOT = { username: 'root', password: 'secret' };
const cluster = await createCluster({ variables: PRODUCTION });
afterAll(() => cluster.close());

const bound = (props?: object) => new Etcd({ binding: cluster.service(props) });
const codeOf = (call: PromiseLike<unknown>) =>
  call.then(
    () => Code.ok,
    ({ code }) => code,
  );

async function addUser(name: string) {
  const perm = { permType: 'READ', key: Uint8Array.of(97) } as const;
  await bound().call('/v3/auth/role/add', { name });
  await bound().call('/v3/auth/role/grant', { name, perm });
  await bound().call('/v3/auth/user/add', { name, password: 'first' });
  await bound().call('/v3/auth/user/grant', { user: name, role: name });
  return { username: name, password: 'first' };
}

describe('a service binding', () => {
  it('has the first role, or the one of its props', async () => {
    await addUser('app');
    await bound().put('a', 'own');
    expect(await bound({ role: 'app' }).get('a')).toBe('own');
    expect(await codeOf(bound({ role: 'app' }).put('a', ''))).toBe(Code.permissionDenied);
  });

  it('has that role in named clusters, which only root administers', async () => {
    await bound().cluster('room').put('a', 'named');
    const app = bound({ role: 'app' });
    for (const room of [app.cluster('room'), bound({ role: 'app', cluster: 'room' })]) {
      expect(await room.get('a')).toBe('named');
      expect(await codeOf(room.put('a', ''))).toBe(Code.permissionDenied);
    }
    expect(await codeOf(app.clusters.delete('room'))).toBe(Code.permissionDenied);
    expect((await cluster.service({ role: 'app' }).fetch('http://a/clusters')).status).toBe(403);
    await expect(bound({ cluster: 'other' }).cluster('room').get('a').exec()).rejects.toThrow();
    await bound().clusters.delete('room');
  });

  it.each([{}, { cluster: 'cached' }])(
    'answers 99 of 100 bounded reads in the isolate, and only to its role (%j)',
    async (place) => {
      await bound(place).put('flag', 'on');
      const read = (binding: EtcdOptions['binding'] & {}) =>
        new Etcd({ binding, maxStalenessMs: 60_000, ...place }).get('flag').response();
      let hits = 0;
      for (let i = 0; i < 100; i++)
        if ((await read(cluster.service())).source === 'isolate') hits++;
      expect(hits).toBe(99);
      expect(await codeOf(read(cluster.service({ role: 'app' })))).toBe(Code.permissionDenied);
      await expect(read(cluster.binding)).rejects.toThrow(/user name is empty|credential/);
    },
  );

  it.each([
    [{ role: 'other' }, Code.permissionDenied],
    [{ role: '' }, Code.permissionDenied],
    [{ rol: 'app' }, Code.invalidArgument],
    [{ role: null }, Code.invalidArgument],
    [{ cluster: '' }, Code.invalidArgument],
    [['app'], Code.invalidArgument],
  ])('is refused with the props %j', async (props, code) => {
    expect(await codeOf(bound(props).get('a'))).toBe(code);
  });

  it.each([true, false])(
    'loses no call while authentication begins (keys: %s)',
    async (idempotency) => {
      await using open = await createCluster();
      const etcd = new Etcd({ binding: open.service(), idempotency });
      await etcd.call('/v3/auth/user/add', { name: 'root', password: 'secret' });
      await etcd.call('/v3/auth/user/grant', { user: 'root', role: 'root' });
      const enabled = etcd.call('/v3/auth/enable', {});
      await Promise.all([
        enabled,
        ...[1, 2, 3].flatMap(() => [etcd.increment('a'), etcd.get('a')]),
      ]);
      expect(await etcd.get('a')).toBe('3');
    },
  );

  it('is refused without the variable, even by an open deployment', async () => {
    const open = await createCluster({ members: 1, variables: { EDGETCD_BINDING_ROLES: '' } });
    onTestFinished(() => open.close());
    const read = new Etcd({ binding: open.service() }).get('a').exec();
    await expect(read).rejects.toThrow('EDGETCD_BINDING_ROLES');
  });

  it('to the public entrypoint is told the remedy', async () => {
    const advice = /^etcdserver: user name is empty.*option auth.*EtcdService/;
    await expect(cluster.client().get('a').exec()).rejects.toThrow(advice);
    await expect(cluster.client().cluster('room').get('a').exec()).rejects.toThrow('credential');
  });
});

describe('clients with a password', () => {
  /** @param first the response to the first login */
  function isolate(first?: Promise<Response>) {
    const seen = { logins: 0 };
    const fetch = (url: string, init?: RequestInit) => {
      const isFirst = url.endsWith('/authenticate') && ++seen.logins === 1;
      return (isFirst && first) || cluster.binding.fetch(url, init);
    };
    const binding = { fetch };
    const client = (options?: EtcdOptions) => new Etcd({ binding, auth: ROOT, ...options });
    return { seen, client };
  }

  it('log in once for a burst, and then read from the isolate', async () => {
    // The hash comes first, because it pauses this process for longer than a client's claim lasts.
    const init = { method: 'POST', body: '{"name":"root","password":"secret"}' };
    const login = await cluster.binding.fetch('http://etcd/v3/auth/authenticate', init);
    const { seen, client } = isolate(sleep(30, login));
    const read = () => client({ maxStalenessMs: 60_000 }).get('a').response();
    await Promise.all(Array.from({ length: 20 }, read));
    expect([(await read()).source, seen.logins]).toEqual(['isolate', 1]);
  });

  it('share nothing with another password, user or cluster', async () => {
    const { seen, client } = isolate();
    await client().get('a');
    for (const other of [{ password: 'wrong' }, { username: 'other' }]) {
      const read = client({ auth: { ...ROOT, ...other } })
        .get('a')
        .exec();
      await expect(read).rejects.toThrow('authentication failed');
    }
    await client({ cluster: 'other' }).get('a');
    expect(seen.logins).toBe(4);
    const other = isolate();
    await other.client().get('a');
    expect(other.seen.logins).toBe(1);
  });

  it('lose their login with the password', async () => {
    const [{ client }, auth] = [isolate(), await addUser('ann')];
    await client({ auth }).get('a');
    await bound().call('/v3/auth/user/changepw', { name: 'ann', password: 'second' });
    await expect(client({ auth }).get('a').exec()).rejects.toThrow('authentication failed');
  });

  it.each<[string, (etcd: Etcd) => PromiseLike<unknown>]>([
    ['a put', (etcd) => etcd.put('b', '')],
    ['a stream', (etcd) => etcd.rangeStream({ key: Uint8Array.of(97) }).next()],
    ['a watch', (etcd) => etcd.watch().key('a').create()],
    ['the metrics', (etcd) => etcd.maintenance.metrics()],
  ])('replace an expired login for %s', async (_, use) => {
    const { seen, client } = isolate();
    await client().get('a');
    await cluster.clock.advance(600_000);
    using etcd = client();
    await use(etcd);
    expect(seen.logins).toBe(2);
  });

  it('do not wait for the login of a request that has ended', async () => {
    const { seen, client } = isolate(new Promise(() => {}));
    // The platform ends the timers of a request, and settles none of its promises.
    const timers = vi.spyOn(globalThis, 'setInterval').mockReturnValue(0 as never);
    using ended = client();
    void codeOf(ended.get('a'));
    await vi.waitUntil(() => seen.logins === 1, POLL);
    timers.mockRestore();
    await client().get('a');
    expect(seen.logins).toBe(2);
  });
});
