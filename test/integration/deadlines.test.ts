import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { KeyvEdgetcd } from '../../src/client/adapters/keyv.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import { Code, Etcd, type KeyValue } from '../../src/client/index.ts';
import { FEATURE_LEVEL, levelOf } from '../../src/shared/config/features.ts';
import { poolLimits } from '../../src/shared/config/reads/replica_pool.ts';
import { limits } from '../../src/shared/config.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import type { Cluster, ClusterOptions } from '../../src/testing/api.ts';
import { builtModule } from '../support/testing/build.ts';
import { eventsOf, WAIT } from '../support/testing/rooms.ts';
import { releaseOf, Site, THIS_CHECKOUT } from '../support/testing/site.ts';

const { createCluster } = await builtModule();
const HOUR_MS = 3_600_000;

async function started(members: 1 | 3, variables: ClusterOptions['variables'] = {}) {
  const cluster = await createCluster({ members, variables });
  onTestFinished(() => cluster.close());
  const paths: string[] = [];
  const fetch: typeof cluster.binding.fetch = (input, init) => {
    paths.push(new URL(`${input}`).pathname);
    return cluster.binding.fetch(input, init);
  };
  const etcd = new Etcd({ clock: cluster.clock, binding: { fetch } });
  onTestFinished(() => etcd.close());
  return { cluster, clock: cluster.clock, etcd, paths };
}

async function deploy(cluster: Cluster): Promise<void> {
  for (const member of cluster.members) await cluster.stop(member);
  for (const member of cluster.members) await cluster.start(member);
}

/** The sum of a metric over the members. A scrape wakes none of them. */
async function metric(etcd: Etcd, name: string): Promise<number> {
  const lines = (await etcd.maintenance.metrics()).split('\n');
  const values = lines
    .filter((line) => line.startsWith(name))
    .map((line) => line.split(' ').at(-1));
  return values.reduce((sum, value) => sum + Number(value), 0);
}

async function fill(etcd: Etcd, count: number, ttlOf: (i: number) => number): Promise<void> {
  for (let from = 0; from < count; from += 100) {
    const numbers = Array.from({ length: Math.min(100, count - from) }, (_, i) => from + i);
    const puts = numbers.map((i) => etcd.put(`login/${i}`).value('x').ttl(ttlOf(i)));
    await etcd
      .txn()
      .then(...puts)
      .commit();
  }
}

const leaseOf = async (etcd: Etcd, key: string) => (await etcd.get(key).kv())?.lease ?? 0n;

describe.each([1, 3] as const)('a key with a deadline, in a cluster of %i', (members) => {
  it('is there until the deadline and gone after it, whatever the deploys', async () => {
    const { cluster, clock, etcd } = await started(members);
    const atMs = clock.nowMs() + HOUR_MS;
    await etcd.put('link', 'ann', { expiresAt: new Date(atMs) });
    await etcd.increment('quota', 5, { expiresAt: atMs });
    await etcd.if('seat', 'Create', '==', 0).then(etcd.put('seat').expiresAt(atMs)).commit();
    await cluster.binding.fetch(`http://etcd/v3/keys/url?deadline_ms=${atMs}`, { method: 'PUT' });
    for (const _ of [1, 2, 3]) {
      await clock.advance(HOUR_MS / 4);
      await deploy(cluster);
    }
    await clock.advance(atMs - clock.nowMs() - 1_000);
    expect(await etcd.getAll().count()).toBe(4);
    await clock.advance(atMs - clock.nowMs());
    expect((await etcd.if('seat', 'Create', '==', 0).commit()).succeeded).toBe(true);
    expect((await etcd.increment('quota')).value).toBe(1);
    expect(await etcd.get('link').serializable()).toBeNull();
    expect(await etcd.getAll().options({ maxStalenessMs: 60_000 }).keys()).toEqual(['quota']);
  });

  it('is deleted for its watchers on time, also if they come while the cluster sleeps', async () => {
    const { clock, etcd } = await started(members);
    await etcd.put('early/1', '', { ttl: 100 });
    await etcd.put('late/1', '', { ttl: 200 });
    const early = await eventsOf(etcd, 'early/');
    await clock.advance(99_000);
    expect(early).toEqual([]);
    await clock.advance(3_000);
    await vi.waitFor(() => expect(early).toEqual(['delete early/1']), WAIT);
    await clock.advance(50_000);
    const late = await eventsOf(etcd, 'late/');
    await clock.advance(50_000);
    await vi.waitFor(() => expect(late).toEqual(['delete late/1']), WAIT);
  });

  it('is swept without a request, with few wakes and rows', async () => {
    const { cluster, clock, etcd } = await started(members, { EDGETCD_QUIESCE_AFTER: '' });
    const count = 20_000 / 24;
    await fill(etcd, count, (i) => 600 + (i * 3_600) / count);
    await eventsOf(etcd, 'other/');
    await deploy(cluster);
    await clock.advance(300_000);
    const usage = () =>
      Promise.all(
        ['active_seconds', 'storage_rows_written'].map((name) => metric(etcd, `edgetcd_${name}`)),
      );
    const [secondsBefore = 0, rowsBefore = 0] = await usage();
    const spanMs = 300_000 + HOUR_MS + limits.sweepMs;
    await clock.advance(spanMs);
    const [seconds = 0, rows = 0] = await usage();
    expect((rows - rowsBefore) / members / count).toBeLessThan(3);
    if (members === 1) expect(seconds - secondsBefore).toBeLessThan(spanMs / 1000 / 100);
    await etcd.get('wake');
    expect(await metric(etcd, 'etcd_debugging_mvcc_keys_total')).toBe(0);
  });

  it('can be asked for its time, renewed and revoked by its lease', async () => {
    const { clock, etcd } = await started(members);
    const startMs = clock.nowMs();
    for (const key of ['renewed', 'revoked', 'over']) await etcd.put(key, '', { ttl: 60 });
    const [renewed, revoked, over] = [
      etcd.leaseById(await leaseOf(etcd, 'renewed')),
      etcd.leaseById(await leaseOf(etcd, 'revoked')),
      await leaseOf(etcd, 'over'),
    ];
    await clock.advance(49_500);
    const left = await renewed.timeToLive();
    // The clock also runs in real time, so a busy machine leaves less.
    expect(left).toBeLessThanOrEqual(10);
    expect(left).toBeGreaterThanOrEqual(Math.floor(60 - (clock.nowMs() - startMs) / 1_000));
    expect(await renewed.keepaliveOnce()).toBe(60);
    await revoked.revoke();
    await clock.advance(11_000);
    await expect(etcd.leaseById(over).keepaliveOnce()).rejects.toMatchObject({
      code: Code.notFound,
    });
    expect((await etcd.call('/v3/lease/timetolive', { ID: over })).TTL).toBe(-1);
    expect(await etcd.getAll().keys()).toEqual(['renewed']);
    await clock.advance(51_000);
    expect(await etcd.getAll().keys()).toEqual([]);
  });

  it('fails no keepalive of another client when it cannot become a lease', async () => {
    const { cluster, clock, etcd } = await started(members);
    await etcd.call('/v3/lease/grant', { ID: 7n, TTL: 30 });
    await etcd.put('login', '', { ttl: 60 });
    const ids = [7n, await leaseOf(etcd, 'login')];
    // The limit on leases has the same effect as the alarm, and takes longer to reach.
    const memberID = (await etcd.call('/v3/maintenance/status', {})).header?.memberId ?? 0n;
    await etcd.call('/v3/maintenance/alarm', { action: 'ACTIVATE', alarm: 'CORRUPT', memberID });
    const responses = ids.map(async (id) => {
      const request = { method: 'POST', body: `{"ID":"${id}"}` };
      return (await cluster.binding.fetch('http://etcd/v3/lease/keepalive', request)).text();
    });
    await Promise.race(responses);
    await clock.advance(10_000);
    expect(await Promise.all(responses)).toEqual([
      expect.stringContaining('"TTL":"30"'),
      expect.stringContaining('corrupt cluster'),
    ]);
  });
});

describe('a deadline', () => {
  it('takes one call, also in the adapters, and leaves nothing behind', async () => {
    const { clock, etcd, paths } = await started(1);
    const [kv, keyv] = [
      new EtcdKV(etcd.namespace('kv/')),
      new KeyvEdgetcd(etcd.namespace('keyv/')),
    ];
    for (const _ of [1, 2]) {
      await etcd.put('login', '', { ttl: 60 });
      await kv.put('plain', '', { expirationTtl: 60 });
      await kv.put('rich', '', { expirationTtl: 60, metadata: 1 });
      await keyv.set('short', '', 100);
    }
    expect([paths.length, await etcd.getAll().count()]).toEqual([8, 5]);
    const expiration = expect.closeTo(clock.nowMs() / 1000 + 60, -1);
    expect((await kv.list()).keys).toEqual([
      { name: 'plain', expiration },
      { name: 'rich', expiration, metadata: 1 },
    ]);
    await clock.advance(100);
    expect(await keyv.get('short')).toBeUndefined();
    await etcd.delete().all();
    expect([await metric(etcd, 'edgetcd_deadlines'), await metric(etcd, 'edgetcd_leases')]).toEqual(
      [0, 0],
    );
  });

  it('belongs to the first attempt with an idempotency key', async () => {
    const { clock, etcd } = await started(1);
    const put = () => etcd.put('a', '', { ttl: 10, idempotencyKey: 'once' });
    const { revision } = await put();
    await clock.advance(10_000);
    expect([(await put()).revision, await etcd.get('a')]).toEqual([revision, null]);
  });

  it('passes for a user who may only read the key', async () => {
    const { cluster, clock, etcd } = await started(1);
    await etcd.put('public/a', '', { ttl: 10 });
    for (const name of ['root', 'guest']) {
      await etcd.call('/v3/auth/user/add', { name, password: name });
      await etcd.call('/v3/auth/role/add', { name });
      await etcd.call('/v3/auth/user/grant', { user: name, role: name });
    }
    const perm = { permType: 'READ', key: utf8('public/a') } as const;
    await etcd.call('/v3/auth/role/grant', { name: 'guest', perm });
    await etcd.call('/v3/auth/enable', {});
    const guest = cluster.client({ auth: { username: 'guest', password: 'guest' } });
    const lease = guest.leaseById(await leaseOf(guest, 'public/a'));
    await expect(lease.revoke()).rejects.toMatchObject({ code: Code.permissionDenied });
    await expect(lease.keepaliveOnce()).rejects.toMatchObject({ code: Code.permissionDenied });
    await clock.advance(10_000);
    expect(await guest.get('public/a')).toBeNull();
  });

  it('passes for elections, for read leases and for a downgrade', async () => {
    const { clock, etcd } = await started(1);
    for (const key of ['vote/1', 'flags/a', 'link']) await etcd.put(key, '', { ttl: 10 });
    await clock.advance(10_000);
    const leader = etcd.call('/v3/election/leader', { name: utf8('vote') });
    await expect.soft(leader).rejects.toThrow('election: no leader');
    await expect
      .soft(etcd.call('/v3/readleases', { declare: [utf8('flags/')] }))
      .resolves.toBeDefined();
    await etcd.call('/v3/maintenance/downgrade', { action: 'ENABLE', version: '3.4' });
    expect(await etcd.get('link')).toBeNull();
  });

  it('makes room in a full store', async () => {
    const { clock, etcd } = await started(1, { ETCD_QUOTA_BACKEND_BYTES: '1000000' });
    const put = (i: number) => etcd.put(`${i}`, 'x'.repeat(20_000), { ttl: 60 });
    const full = (async () => {
      for (let i = 0; i < 100; i++) await put(i);
    })();
    await expect(full).rejects.toMatchObject({ code: Code.resourceExhausted });
    await clock.advance(60_000);
    for (let i = 100; i < 130; i++) await put(i);
    expect(await etcd.getAll().count()).toBe(30);
  });

  it('holds up only the reads of its own range when many pass at once', async () => {
    const { clock, etcd } = await started(3);
    await etcd.put('other/a', '1');
    await fill(etcd, 4 * limits.expiriesPerCommand, () => 60);
    await clock.advance(61_000);
    expect(await etcd.getAll().prefix('other/').count()).toBe(1);
    expect(await etcd.getAll().prefix('login/').count()).toBe(0);
  });

  it('passes at a replica, for its reads and its watchers', async () => {
    const { cluster, clock } = await started(1, { EDGETCD_REPLICAS: 'oc' });
    const etcd = cluster.client({ cluster: 'room' });
    const read = () => etcd.get('read').options({ maxStalenessMs: 1 }).response();
    await etcd.put('read', '', { ttl: 200 });
    await etcd.put('watched', '', { ttl: 100 });
    await read();
    await clock.advance(2 * poolLimits.refusedMs);
    expect(await read()).toMatchObject({ source: 'replica', count: 1 });
    const events = await eventsOf(etcd, 'watched');
    await clock.advance(102_000 - 2 * poolLimits.refusedMs);
    await vi.waitFor(() => expect(events).toEqual(['delete watched']), WAIT);
    await clock.advance(98_000);
    expect(await read()).toMatchObject({ count: 0 });
    await clock.advance(10);
    expect(await read()).toMatchObject({ source: 'replica', count: 0 });
  });

  it('comes along into a copy of the cluster', async () => {
    const { cluster, etcd } = await started(1);
    const read = (name: string) => cluster.client({ cluster: name }).get('a').withDeadlines().kv();
    await cluster.client({ cluster: 'source' }).put('a', '', { ttl: 60 });
    await etcd.clusters.copy('source', 'copy');
    const { expiresAt = 0 } = (await read('source')) ?? {};
    expect((await read('copy'))?.expiresAt).toBe(expiresAt);
  });

  it('becomes a lease at a downgrade, and every later write falls back to one', async () => {
    // The cluster skips the release that has introduced deadlines, and returns to the one before.
    const earlier = await releaseOf(THIS_CHECKOUT, levelOf('deadlines') - 1);
    await using cluster = new Site(earlier, 3, { EDGETCD_FEATURE_DELAY: '0' });
    const [clock, etcd] = [cluster.clock, cluster.client()];
    await cluster.hurry(etcd.delete().all());
    cluster.deploy(await releaseOf());
    await cluster.hurry(etcd.delete().all());
    await clock.advance(10_000);
    expect(await cluster.level()).toBe(FEATURE_LEVEL);
    const count = 2 * limits.expiriesPerCommand;
    const startMs = clock.nowMs();
    await fill(etcd, count, () => 60);
    await etcd.call('/v3/maintenance/downgrade', { action: 'ENABLE', version: '3.4' });
    const kv = new EtcdKV(etcd.namespace('kv/'));
    for (const _ of [1, 2]) await kv.put('a', '', { expirationTtl: 60 });
    await etcd.put('put', '', { ttl: 60 });
    await etcd.txn().then(etcd.put('txn/1').ttl(60), etcd.put('txn/2').ttl(60)).commit();
    await cluster.binding.fetch('http://etcd/v3/keys/url?ttl=60', { method: 'PUT' });
    const plain = { method: 'POST', body: '{"key":"YQ==","ttl":60}' };
    expect((await cluster.binding.fetch('http://etcd/v3/kv/put', plain)).status).toBe(501);
    expect((await kv.list()).keys).toEqual([{ name: 'a', expiration: expect.any(Number) }]);
    expect((await etcd.call('/v3/lease/leases', {})).leases).toHaveLength(count + 4);
    const tookMs = clock.nowMs() - startMs;
    await clock.advance(55_000 - tookMs);
    expect(await etcd.getAll().count()).toBe(count + 6);
    await clock.advance(10_000 + tookMs);
    expect(await etcd.getAll().count()).toBe(0);
  });
});

it('a copy of a cluster does not revive the metadata of a replaced value', async () => {
  const { etcd } = await started(1);
  await etcd.clusters.create('source');
  const kvOf = (name: string) => new EtcdKV(etcd.cluster(name).namespace('a/'));
  for (const key of ['kept', 'replaced']) await kvOf('source').put(key, '1', { metadata: 'm' });
  await etcd.cluster('source').put('a/replaced', '2');
  await etcd.clusters.copy('source', 'copy');
  const { keys } = await kvOf('copy').list();
  expect(keys).toEqual([{ name: 'kept', metadata: 'm' }, { name: 'replaced' }]);
});

it("the guide's rate limit ends a count that a late refund has begun", async () => {
  const { clock, etcd } = await started(3);
  const hit = async () => (await etcd.increment('rate', 1, { ttl: 60, ensureTtl: true })).value;
  await etcd.increment('rate', -1);
  expect(await hit()).toBe(0);
  await clock.advance(40_000);
  expect(await hit()).toBe(1);
  // The second request has not moved the deadline.
  await clock.advance(40_000);
  expect(await hit()).toBe(1);
});

describe('update()', () => {
  const append = (kv: KeyValue | null) => `${kv?.string() ?? ''}x`;

  it('gives a deadline to the key that it creates, also after an expiry', async () => {
    const { clock, etcd } = await started(1);
    for (const _ of ['a new key', 'an expired one']) {
      const created = await etcd.update('cart', append, { ttl: 60 });
      expect(created?.lease).toBe((await etcd.get('cart').response()).kvs[0]?.lease);
      await clock.advance(40_000);
      expect((await etcd.update('cart', append, { ttl: 60 }))?.string()).toBe('xx');
      await clock.advance(21_000);
      expect(await etcd.get('cart')).toBeNull();
    }
  });

  it.each([
    [false, 'ax'],
    [true, null],
  ])('with ensureTtl %s leaves %s of a key that had no deadline', async (ensureTtl, left) => {
    const { clock, etcd } = await started(1);
    await etcd.put('cart', 'a');
    await etcd.update('cart', append, { expiresAt: Date.now() + 60_000, ensureTtl });
    await clock.advance(61_000);
    expect(await etcd.get('cart')).toBe(left);
  });

  it.each([{ ttl: 0 }, { ttl: 1, expiresAt: 1e13 }, { ensureTtl: true }])(
    'refuses %j before it reads',
    async (options) => {
      const { etcd, paths } = await started(1);
      await expect(etcd.update('cart', append, options)).rejects.toThrow(TypeError);
      expect(paths).toEqual([]);
    },
  );
});
