import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { readCost } from '../../src/browse/cost.ts';
import { Etcd, type EtcdOptions } from '../../src/client/index.ts';
import { poolLimits } from '../../src/shared/config/reads/replica_pool.ts';
import { replicaLimits } from '../../src/shared/config/reads/replicas.ts';
import type { SocketEnd } from '../../src/testing/platform/web_socket.ts';
import { NamedClusterSite } from '../support/testing/named_clusters.ts';
import { eventsOf, WAIT } from '../support/testing/rooms.ts';

const ROOM = '/clusters/room';

/** A deployment that allows replicas in two locations. Its clients use the first. */
class Site extends NamedClusterSite {
  readonly gateway = this.openGateway();
  readonly sockets: SocketEnd[] = [];
  /** What the clients have waited for. */
  readonly pauses: number[] = [];
  readonly etcd = this.connect();
  /** The calls so far, such as `replicas/oc/0 push`. */
  readonly calls: string[] = [];
  /** The greatest depth that such a call has stated. */
  deepest = 0;
  /** How long a call between a replica and its parent takes to arrive. */
  delayMs = (): number => 0;

  constructor(variables: Readonly<Record<string, string>> = {}) {
    const all = { EDGETCD_CLUSTERS: 'open', EDGETCD_REPLICAS: 'oc,enam', ...variables };
    super(all, async ({ to, method, values }, deliver) => {
      this.deepest = Math.max(this.deepest, Object(values[0]).depth ?? 0);
      this.calls.push(`${to.name.replace(`edgetcd${ROOM}/`, '')} ${method}`);
      const delayMs = method === 'feed' || method === 'push' ? this.delayMs() : 0;
      if (delayMs > 0) await new Promise<void>((done) => this.clock.after(delayMs, done));
      return deliver();
    });
    onTestFinished(() => this.close());
  }

  count(call: string): number {
    return this.calls.filter((each) => each === call).length;
  }

  /** Saves a document ten times a second. */
  async save(count: number, bytes: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      // The clock stands still during the write. Otherwise a busy machine would save less often.
      await this.clock.hurry(this.etcd.put('document', 'x'.repeat(bytes)), 60_000);
      await this.clock.advance(100);
    }
  }

  connect(options: EtcdOptions = {}): Etcd {
    const fetch = (url: string, init?: RequestInit) =>
      this.fetch(url.slice('http://etcd'.length), init);
    const after = (ms: number, callback: () => void) => {
      this.pauses.push(ms);
      return this.clock.after(ms, callback);
    };
    const clock = { nowMs: () => this.clock.nowMs(), after };
    const etcd = new Etcd({ clock, binding: { fetch }, cluster: 'room', ...options });
    onTestFinished(() => etcd.close());
    return etcd;
  }

  async fetch(path: string, init?: RequestInit): Promise<Response> {
    const response = await this.gateway.fetch(path, init);
    const { webSocket } = response as { webSocket?: unknown };
    if (webSocket) this.sockets.push(webSocket as SocketEnd);
    return response;
  }

  /** Lets the first replica load. On a busy machine a member would take the first watches. */
  async load(waitMs = 2 * poolLimits.refusedMs): Promise<this> {
    await this.fetch(`${ROOM}/v3/keys/a`, { headers: { 'x-edgetcd-max-staleness': '1' } });
    await this.clock.advance(waitMs);
    return this;
  }

  /** Fills the first replica with sockets that watch nothing. */
  async crowd(): Promise<void> {
    for (let i = 0; i < poolLimits.namedSockets; i++) {
      await this.fetch(`${ROOM}/v3/watch`, { headers: { upgrade: 'websocket' } });
      this.sockets.at(-1)?.accept();
    }
  }

  async cost() {
    return readCost(await this.etcd.maintenance.metrics());
  }

  /** The replicas that have rows. */
  get stored(): string[] {
    return this.objectsOf('room')
      .filter(({ name, storedBytes }) => name.includes('/replicas/') && storedBytes > 0)
      .map(({ name }) => name.replace(/.*replicas\//, ''));
  }
}

/** A cluster that compacts by itself every 256 KiB. */
const SMALL_BYTES = 1_200_000;
const SMALL = { EDGETCD_CLUSTER_TEMPLATE: JSON.stringify({ limits: { bytes: SMALL_BYTES } }) };

async function founded(variables?: Readonly<Record<string, string>>): Promise<Site> {
  const site = new Site(variables);
  await site.etcd.put('a', '1');
  // The cluster announces its features once it runs.
  await site.clock.advance(2_000);
  return site;
}

const until = (events: readonly string[], expected: readonly string[]) =>
  vi.waitFor(() => expect(events).toEqual(expected), WAIT);

describe('a second replica', () => {
  it('takes the sockets beyond the first, and outlives it only as long as they do', async () => {
    const site = await (await founded()).load();
    await site.crowd();
    const page = site.connect();
    const events = await eventsOf(page, 'news/');
    expect((await site.cost()).replicas).toMatchObject([
      { name: 'replicas/oc/0', sockets: poolLimits.namedSockets },
      { name: 'replicas/oc/1', sockets: 1 },
    ]);
    for (const socket of site.sockets.slice(0, -1)) socket.close(1000, '');
    await site.clock.advance(2 * poolLimits.unusedMs);
    expect(site.stored).toEqual(['oc/0', 'oc/1']);
    await site.etcd.put('news/1', '');
    await until(events, ['put news/1']);
    page.close();
    await site.clock.advance(3 * poolLimits.unusedMs);
    expect([site.stored, (await site.cost()).replicas]).toEqual([[], []]);
  });

  it('is deleted with its cluster', async () => {
    const site = await (await founded()).load();
    await site.crowd();
    const events = await eventsOf(site.connect(), '');
    expect(site.stored).toEqual(['oc/0', 'oc/1']);
    expect((await site.fetch(ROOM, { method: 'DELETE' })).ok).toBe(true);
    expect(site.stored).toEqual([]);
    await vi.waitFor(() => expect(events.join()).toContain('was deleted'), WAIT);
    expect(site.sockets.filter(({ readyState }) => readyState === 1)).toEqual([]);
    expect(site.stored).toEqual([]);
  });
});

it('a replica stays while clients read now and then', async () => {
  const site = await founded();
  const read = async () => {
    const headers = { 'x-edgetcd-max-staleness': '1000' };
    const response = await site.fetch(`${ROOM}/v3/keys/a`, { headers });
    await site.clock.advance(0.75 * poolLimits.unusedMs);
    for (const object of site.objectsOf('room')) object.end();
    return response.headers.get('x-edgetcd-source');
  };
  expect([await read(), await read(), await read()]).toEqual(['member', 'replica', 'replica']);
  await site.clock.advance(poolLimits.unusedMs);
  expect(site.stored).toEqual([]);
});

it('the bill includes a replica, but neither wakes nor creates one', async () => {
  const site = await founded();
  expect((await site.cost()).replicas).toEqual([]);
  expect(site.calls.filter((call) => call.startsWith('replicas'))).toEqual([]);
  await site.load();
  const watcher = await site.etcd.watch().key('a').create();
  expect((await site.cost()).replicas).toMatchObject([{ revision: 2, ageMs: expect.any(Number) }]);
  watcher.cancel();
  await site.clock.advance(60_000);
  for (const object of site.objectsOf('room')) object.end();
  site.calls.length = 0;
  const { monthSoFar, members, replicas } = await site.cost();
  expect(replicas).toMatchObject([{ isAwake: false, ageMs: null, revision: null }]);
  expect(site.calls).toEqual(['m1 inspect', 'm1 inspect', 'replicas/oc/0 pool']);
  const [ofMember = 0, ofReplica = 0] = [members, replicas].map(([one]) => one?.monthSoFar ?? 0);
  expect(ofReplica).toBeGreaterThan(0);
  expect((monthSoFar ?? 0) / (ofMember + ofReplica)).toBeCloseTo(1);
  const view = (await (await site.fetch(ROOM)).json()) as { month_dollars: number };
  expect(view.month_dollars / (ofMember + ofReplica)).toBeCloseTo(1, 1);
});

it('a page that watches at a replica holds its presence at a member', async () => {
  const site = await (await founded()).load();
  const events = await eventsOf(site.etcd, 'here/');
  const presence = await site.etcd.presence('here/ann');
  expect(site.calls.filter((call) => call.endsWith('fetch'))).toEqual([
    'replicas/oc/0 fetch',
    'm1 fetch',
  ]);
  await presence.leave();
  await until(events, ['put here/ann', 'delete here/ann']);
});

it('the clients of a replica return at different times, and miss nothing', async () => {
  const site = await (await founded()).load();
  const spreadMs = 40 * poolLimits.reconnectMsEach;
  const pages = await Promise.all(Array.from({ length: 40 }, () => eventsOf(site.connect(), 'b')));
  for (const object of site.objectsOf('room')) object.end();
  await site.etcd.put('b', '');
  await site.clock.advance(spreadMs);
  for (const events of pages) await until(events, ['put b']);
  expect(site.pauses.length).toBeGreaterThanOrEqual(pages.length);
  expect(Math.max(...site.pauses)).toBeLessThanOrEqual(spreadMs);
  expect(Math.max(...site.pauses) - Math.min(...site.pauses)).toBeGreaterThan(spreadMs / 10);
});

it.each([
  ['soon', 1_400, true],
  ['only after twice the quota was written', 4_000, false],
])('a snapshot that a replica reads %s fails no write', async (_, delayMs, isLoaded) => {
  const site = await founded(SMALL);
  await site.etcd.put('file', 'x'.repeat(300_000));
  // The third call opens the snapshot, and the fourth finds its end.
  site.delayMs = () => (site.count('m1 feed') === 4 ? delayMs : 0);
  await site.load(0);
  await site.save(delayMs / 100 + 10, 60_000);
  const { dbSize } = await site.etcd.maintenance.status();
  expect(Number(dbSize)).toBeLessThan(SMALL_BYTES);
  expect(Number((await site.cost()).replicas[0]?.revision) > 1).toBe(isLoaded);
});

it('a replica that cannot keep up sends its watchers to a member', async () => {
  const site = await (await founded()).load();
  const events = await eventsOf(site.etcd, 'b');
  const pushes = site.count('replicas/oc/0 push');
  // Only the first two pushes arrive in time. The second names more entries than it has.
  site.delayMs = () => (site.count('replicas/oc/0 push') > pushes + 2 ? 60_000 : 300);
  await site.etcd.put('b1', '');
  await site.clock.advance(0);
  for (const key of ['a', 'a', 'b2']) await site.etcd.put(key, 'x'.repeat(600_000));
  await site.clock.advance(replicaLimits.lagMsMax + 5_000);
  await until(events, ['put b1', 'put b2']);
  expect(site.calls.filter((call) => call.endsWith('fetch')).at(-1)).toBe('m1 fetch');
  expect(site.stored).toEqual(['oc/0']);
});

it('a replica and its parent do not deepen each other without end', async () => {
  const site = await (await founded()).load();
  await eventsOf(site.etcd, 'b');
  await site.etcd.get('a').options({ maxStalenessMs: 1_000 });
  site.delayMs = () => 100;
  // Writes by a socket are no requests, so the newest one of the member is the replica's.
  const writer = site.connect({ transport: 'session' });
  for (let put = 0; put < 50; put++) {
    await writer.put('b', '');
    await site.clock.advance(100);
  }
  expect(site.count('m1 feed')).toBeGreaterThan(replicaLimits.callDepthMax);
  expect(site.deepest - replicaLimits.callDepthMax).toBeOneOf([0, 1]);
});

it('no replica outside the jurisdiction takes the data of a cluster with an old name', async () => {
  const site = await founded({ EDGETCD_REPLICAS: 'weur' });
  const { fetch } = site.openGateway();
  const send = (init: RequestInit) => site.clock.hurry(fetch(ROOM, init), 60_000);
  await send({ method: 'DELETE' });
  expect((await send({ method: 'PUT', body: '{"jurisdiction":"eu"}' })).status).toBe(201);
  await site.clock.advance(2 * replicaLimits.refusedMs);
  // The first gateway still takes the cluster for one without a jurisdiction.
  const events = await site.clock.hurry(eventsOf(site.connect(), 'b'), 60_000);
  await site.etcd.put('b', '');
  await until(events, ['put b']);
  await send({ method: 'DELETE' });
  expect(site.stored).toEqual([]);
});

it('a deletion reaches the replica in a location that is no longer allowed', async () => {
  const site = await (await founded()).load();
  site.deploy({ EDGETCD_REPLICAS: 'enam' });
  expect(site.stored).toEqual(['oc/0']);
  await site.clock.hurry(site.fetch(ROOM, { method: 'DELETE' }), 60_000);
  expect(site.stored).toEqual([]);
});
