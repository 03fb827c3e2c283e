import { afterAll, describe, expect, it, vi } from 'vitest';
import gateway from '../../src/build/node_entry.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import { Etcd, type EtcdOptions, type View } from '../../src/client/index.ts';
import { builtModule } from '../support/testing/build.ts';

/** The client, the isolate's cache and members together. */

const { createCluster } = await builtModule();
const cluster = await createCluster({ members: 1 });
afterAll(() => cluster.close());
const { clock, binding } = cluster;
const writer = cluster.client();

const WAIT = { timeout: 20_000, interval: 5 };
const BOUND = { maxStalenessMs: 10_000 };

/** A client as a Worker makes one for each request. */
const client = (options: EtcdOptions = {}) => new Etcd({ binding, clock, ...BOUND, ...options });
const kv = () => new EtcdKV(new Etcd({ binding }).namespace('kv/'));
const sourceOf = async (etcd: Etcd, key: string) => (await etcd.get(key).response()).source;

describe('a bounded read', () => {
  it('comes from the isolate until its bound ends or its floor rises', async () => {
    await writer.put('color', 'red');
    expect(await sourceOf(client(), 'color')).toBe('member');
    await writer.put('color', 'blue');
    await clock.advance(2_000);
    const { kvs, source, ageMs } = await client().get('color').response();
    expect([kvs[0]?.string(), source]).toEqual(['red', 'isolate']);
    expect(ageMs).toBeGreaterThanOrEqual(2_000);
    expect(await client({ minRevision: writer.minRevision }).get('color')).toBe('blue');
    await writer.put('color', 'green');
    await clock.advance(10_000);
    expect(await client().get('color')).toBe('green');
  });

  it('states its age in a session too', async () => {
    using etcd = client({ transport: 'session' });
    const { revision } = await etcd.put('session', '1');
    const result = await etcd.get('session').response();
    expect(result).toMatchObject({ revision, source: 'member', ageMs: expect.any(Number) });
  });

  it.each([
    ['/v3/keys/color', 'GET', ''],
    ['/v3/keys/col?prefix', 'GET', ''],
    ['/etcdserverpb.KV/Range', 'application/json', '{"key_utf8":"color"}'],
    ['/etcdserverpb.KV/Range', 'application/proto', '\n\u0005color'],
    ['/etcdserverpb.KV/Range', 'application/grpc-web', '\0\0\0\0\u0007\n\u0005colo2'],
  ])('at %s by %s is the same from the isolate', async (path, type, body) => {
    const headers = { 'x-edgetcd-max-staleness': '10000', 'content-type': type };
    const init = type === 'GET' ? { headers } : { method: 'POST', headers, body };
    const first = await binding.fetch(`http://etcd${path}`, init);
    const second = await binding.fetch(`http://etcd${path}`, init);
    expect([second.status, second.headers.get('x-edgetcd-source')]).toEqual([200, 'isolate']);
    expect(await second.text()).toBe(await first.text());
  });

  it('never keeps a transaction that may write', async () => {
    const etcd = client();
    const txn = etcd.if('once', 'Version', '==', 0).then(etcd.put('once')).else(etcd.get('once'));
    await txn.options(BOUND).commit();
    await txn.commit();
    expect(await txn.commit()).toMatchObject({ succeeded: false, source: null });
  });

  it('is what cacheTtl of Workers KV asks for', async () => {
    using _ = vi.spyOn(Date, 'now').mockImplementation(() => clock.nowMs());
    await kv().put('a', '1', { metadata: 'one' });
    await clock.advance(600_000);
    await kv().get('a', { cacheTtl: 3_600 });
    await writer.put('kv/a', '2');
    const cached = await kv().getWithMetadata('a', { cacheTtl: 3_600 });
    expect([cached.value, cached.metadata, await kv().get('a')]).toEqual(['1', 'one', '2']);
    await clock.advance(60_000);
    expect(await kv().get('a', { cacheTtl: 3_600 })).toBe('2');
  });

  it("with cacheTtl sees its isolate's writes, which leave other keys cached", async () => {
    using _ = vi.spyOn(Date, 'now').mockImplementation(() => clock.nowMs());
    const cached = { cacheTtl: 60 };
    await kv().get('other', cached);
    await writer.put('kv/other', 'of another isolate');
    for (const pauseMs of [0, 1_000]) {
      for (const value of ['first', 'edited', null]) {
        await (value ? kv().put('link', value) : kv().delete('link'));
        await clock.advance(pauseMs);
        expect(await kv().get('link', cached)).toBe(value);
        expect((await kv().get(['other', 'link'], cached)).get('link')).toBe(value);
      }
    }
    const down = new Etcd({ binding: { fetch: async () => new Response('', { status: 410 }) } });
    await expect(new EtcdKV(down.namespace('kv/')).put('other', 'failed')).rejects.toThrow();
    expect(await kv().get('other', cached)).toBeNull();
  });

  it('does not outlast its cluster, whose successor has other revisions', async () => {
    const room = writer.cluster('room');
    await room.put('a', 'old');
    const reader = client({ cluster: 'room' });
    expect([await reader.get('a'), await client().get('a')]).toEqual(['old', null]);
    await writer.clusters.delete('room');
    await expect(reader.get('a').string()).rejects.toThrow(/was deleted/);
    await writer.clusters.create('room');
    expect(await reader.get('a')).toBeNull();
  });

  it('is answered beyond its bound in an outage only if it asks for that', async () => {
    await client().get('color');
    await cluster.stop('m1');
    await clock.advance(20_000);
    const stale = await client({ staleIfErrorMs: 60_000 }).get('color').response();
    expect([stale.source, stale.kvs[0]?.string()]).toEqual(['stale', 'green']);
    await expect(client({ timeoutMs: 50 }).get('color').string()).rejects.toThrow();
    await cluster.start('m1');
  });
});

describe('a leased read', () => {
  it('comes from the isolate only during a request of a Worker, and is never old', async () => {
    await writer.put('sealed/a', '1');
    await writer.call('/v3/readleases', { declare: [new TextEncoder().encode('sealed/')] });
    const leased = (context: object) => {
      const embedded = gateway.binding(cluster.env as never, { role: 'root', context } as never);
      return new Etcd({ binding: embedded, leased: true });
    };
    const inWorker = { waitUntil: () => {} };
    await vi.waitFor(async () => {
      await clock.advance(500);
      expect(await sourceOf(leased(inWorker), 'sealed/a')).toBe('isolate');
    }, WAIT);
    expect(await sourceOf(leased({ ...inWorker, storage: {} }), 'sealed/a')).toBe('member');
    const put = writer.put('sealed/a', '2');
    await clock.advance(5_000);
    await put;
    expect(await leased(inWorker).get('sealed/a')).toBe('2');
  });
});

describe('a view', () => {
  /** Subscribes as React does. @returns the snapshots so far */
  function follow({ subscribe, getSnapshot }: View) {
    const seen: Record<string, string>[] = [];
    const stop = subscribe(() => seen.push(getSnapshot().strings()));
    return { seen, [Symbol.dispose]: stop };
  }

  it('is a map at one revision, which later requests get from the isolate', async () => {
    await writer.put('v/b', '{"on":true}');
    const { revision } = await writer.put('v/a', '1');
    const view = await client({ minRevision: writer.minRevision }).namespace('v').view('/');
    await writer.put('v/c', '3');
    expect([view.revision, view.size, view.has('c')]).toEqual([revision, 2, false]);
    expect([view.get('a')?.number(), view.json()]).toEqual([1, { a: 1, b: { on: true } }]);
    expect(await new Etcd({ binding }).view('v/')).toMatchObject({ revision, source: 'isolate' });
  });

  it('is followed by one new view for each change, with its keys in order', async () => {
    await writer.put('w/b', '1');
    const view = await writer.view('w/');
    await writer.put('w/a', '2');
    using following = follow(view);
    await vi.waitFor(() => expect(following.seen).toHaveLength(1), WAIT);
    expect(Array.from(view.getSnapshot(), ([key]) => key)).toEqual(['a', 'b']);
    await writer.txn().then(writer.delete().key('w/b'), writer.put('w/c').value('3')).commit();
    await vi.waitFor(() => expect(following.seen.slice(1)).toEqual([{ a: '2', c: '3' }]), WAIT);
    expect(view.getSnapshot()).toBe(view.getSnapshot());
    expect(view.strings()).toEqual({ b: '1' });
  });

  it('reads all keys again after a compaction, and after its cluster was replaced', async () => {
    const room = writer.cluster('viewed');
    await room.put('a', '1');
    const view = await room.view('');
    await room.put('b', '2');
    await room.maintenance.compact((await room.delete().key('a')).revision);
    using following = follow(view);
    await vi.waitFor(() => expect(following.seen.at(-1)).toEqual({ b: '2' }), WAIT);
    following[Symbol.dispose]();
    await writer.clusters.delete('viewed');
    await writer.clusters.create('viewed');
    for (const key of 'cdefg') await client({ cluster: 'viewed' }).put(key, '');
    using again = follow(view);
    await vi.waitFor(
      () => expect(Object.keys(again.seen.at(-1) ?? {})).toEqual([...'cdefg']),
      WAIT,
    );
  });

  it('grows older until a read confirms it, and shows writes of its client', async () => {
    await writer.put('r/a', '1');
    const etcd = client({ minRevision: writer.minRevision });
    const view = await etcd.view('r/');
    await clock.advance(30_000);
    expect(view.ageMs).toBeGreaterThanOrEqual(30_000);
    expect(await view.refresh()).toBe(view);
    expect(view.ageMs).toBeLessThan(30_000);
    await etcd.delete().key('r/a');
    expect((await view.refresh()).size).toBe(0);
    await etcd.put('r/b', '2');
    expect((await view.refresh()).strings()).toEqual({ b: '2' });
  });

  it('shares the keys of a previous one only if they are still those of its prefix', async () => {
    await writer.put('p/a', '1');
    const view = (prefix: string, previous?: View) =>
      client({ minRevision: writer.minRevision }).view(prefix, { previous });
    const first = await view('p/');
    const { revision } = await writer.put('q/a', '2');
    const second = await view('p/', await view('p/', first));
    expect([second.revision, second.source]).toEqual([revision, 'isolate']);
    expect(second.get('a')).toBe(first.get('a'));
    expect((await view('p/', await view('q/'))).strings()).toEqual({ a: '1' });
    await writer.put('p/a', '3');
    expect((await view('p/', second)).strings()).toEqual({ a: '3' });
  });

  it('shares no keys that a cluster with the same id has lost', async () => {
    await using restored = await createCluster({ members: 1 });
    const etcd = restored.client();
    await etcd.put('lost/a', 'of the backup');
    await writer.put('lost/a', 'lost');
    const previous = await writer.view('lost/');
    while ((await etcd.put('other', '')).revision <= previous.revision);
    expect(etcd.minRevision?.split('.')[0]).toBe(writer.minRevision?.split('.')[0]);
    expect((await etcd.view('lost/', { previous })).strings()).toEqual({ a: 'of the backup' });
  });

  it('fits the cache with 1 MiB, and is refused beyond', async () => {
    await writer.put('large/a', new Uint8Array(2 ** 20 - 107));
    const view = () => client({ minRevision: writer.minRevision }).view('large/');
    await view();
    expect((await view()).source).toBe('isolate');
    await writer.put('large/b', '');
    await expect(view()).rejects.toThrow(/"large\/" may have at most 1 MiB/);
  });
});

describe('with authentication', () => {
  it('an entry serves only its own user, and ends with the token or the bound', async () => {
    const variables = { ETCD_AUTH_TOKEN_TTL: '30' };
    await using closed = await createCluster({ members: 1, variables });
    const root = closed.client({ auth: { username: 'root', password: 'secret' } });
    const setUp = closed.client();
    await setUp.put('secret', '1');
    await setUp.call('/v3/auth/user/add', { name: 'root', password: 'secret' });
    await setUp.call('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await setUp.call('/v3/auth/enable', {});
    const login = { name: 'root', password: 'secret' };
    const { token } = await root.call('/v3/auth/authenticate', login);
    const as = (auth?: { token: string }) =>
      sourceOf(
        new Etcd({ binding: closed.binding, maxStalenessMs: 60_000, ...(auth && { auth }) }),
        'secret',
      );
    expect([await as({ token }), await as({ token })]).toEqual(['member', 'isolate']);
    await expect(as()).rejects.toThrow(/user name is empty/);
    await expect(as({ token: `${token}x` })).rejects.toThrow(/invalid auth token/);
    await closed.clock.advance(31_000);
    await expect(as({ token })).rejects.toThrow(/invalid auth token/);
  });
});
