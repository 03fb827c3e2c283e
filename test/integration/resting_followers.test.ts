import { describe, expect, it } from 'vitest';
import { SessionApp, sessionSite } from '../../bench/month/session_app.ts';
import { readCost } from '../../src/browse/cost.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import { Etcd } from '../../src/client/index.ts';
import { billing } from '../../src/shared/config/prices.ts';
import { limits } from '../../src/shared/config.ts';
import type { SlowSite } from '../support/testing/slow_site.ts';
import { founded, putsAndGets, run, STALL_MS } from '../support/testing/stalls.ts';

/** Two election timeouts, and the election itself. */
const ELECTED_MS = 2_500;

/** A client whose calls go to one member. */
function clientAt({ site }: SlowSite, member: string): Etcd {
  const fetch = (url: string, init: RequestInit = {}) => {
    const headers = new Headers(init.headers);
    headers.set('x-etcd-endpoint', member);
    return site.binding.fetch(url, { ...init, headers });
  };
  return site.client({ binding: { fetch } });
}

const costOf = async (etcd: Etcd) => readCost(await etcd.maintenance.metrics());

/** Keeps the cluster awake. @returns the members that are billed, each with its reasons */
async function awakeUnderLoad(slow: SlowSite, etcd: Etcd): Promise<Record<string, string>> {
  // A follower keeps its timers for a while after a call such as the status.
  await slow.gapMs(9_000, putsAndGets(etcd));
  await slow.sleep(200);
  const awake = (await costOf(etcd)).members.filter(({ isAwake }) => isAwake);
  return Object.fromEntries(
    awake.map(({ name, reasons }) => [name, reasons.map(({ reason }) => reason).join()]),
  );
}

/** Both followers rest. */
async function resting(slow: SlowSite) {
  const { etcd, members, leader } = await founded(slow);
  expect(Object.keys(await awakeUnderLoad(slow, etcd))).toEqual([leader]);
  const [, follower = '', other = ''] = members;
  return { etcd, leader, follower, other };
}

const FAULTS: Record<string, (slow: SlowSite, leader: string) => void> = {
  lost: (slow, leader) => slow.site.object(leader).stop(),
  'cut off': (slow, leader) => slow.cutOff(leader),
  stalled: (slow, leader) => {
    slow.stall(leader, STALL_MS);
    // A stall begins with the next write.
    void clientAt(slow, leader)
      .put('stalls', '')
      .then(null, () => {});
  },
};

it('followers are seldom billed, beside backups, a password and expiring keys', () =>
  run(sessionSite(3), async (slow) => {
    const app = await SessionApp.start(slow, { Etcd, EtcdKV }, { rate: 8 });
    await app.run(20);
    const usage = async () => {
      const { kinds } = await costOf(app.etcd);
      const used = (kind: string) => kinds.find((each) => each.kind === kind)?.used ?? Number.NaN;
      const billed = (billing.objectGigabytes * slow.awakeMs) / 1_000;
      const metered = ['requests', 'duration', 'rows_written'].map(used);
      return { metered, billed: [slow.requests, billed, slow.rowsWritten] };
    };
    const before = await usage();
    const [leader, ...followers] = await app.run(120);
    expect(leader).toBeGreaterThan(0.8);
    // One timer of 100 ms after each write would exceed this.
    expect(Math.max(...followers)).toBeLessThan(0.07);

    // `edgetcd cost` and the console show these amounts.
    await slow.sleep(10_000);
    const after = await usage();
    for (const [i, billed] of after.billed.entries()) {
      const metered = (after.metered[i] ?? 0) - (before.metered[i] ?? 0);
      expect(Math.abs(metered / (billed - (before.billed[i] ?? 0)) - 1), `${i}`).toBeLessThan(0.1);
    }
  }));

it('the metrics say why a follower does not rest', () =>
  run({}, async (slow) => {
    const { etcd, leader, follower, other } = await resting(slow);
    const watcher = await clientAt(slow, follower).watch().key('other').create();
    const awake = await awakeUnderLoad(slow, etcd);
    expect([awake[follower], awake[other]]).toEqual([expect.stringMatching(/watcher/), undefined]);
    await watcher.cancel();
    await clientAt(slow, leader).call('/v3/lease/grant', { TTL: 60 });
    expect(await awakeUnderLoad(slow, etcd)).toMatchObject({ [other]: 'lease' });
  }));

it('a follower that serves steady reads is awake, for its own socket to the leader', () =>
  run({}, async (slow) => {
    const { etcd, follower, other } = await resting(slow);
    const reader = clientAt(slow, follower);
    await slow.gapMs(9_000, (i) =>
      i % 4 === 0 ? etcd.put('key', '') : reader.get('key').string(),
    );
    const { members } = await costOf(etcd);
    expect(members.filter(({ name }) => name === follower || name === other)).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ isAwake: true, reasons: [{ reason: 'read', count: 1 }] }),
        expect.objectContaining({ name: other, isAwake: false }),
      ]),
    );
  }));

describe.each(Object.entries(FAULTS))('while both followers rest, the leader is %s', (_, fault) => {
  it.each([
    ['a put', (etcd: Etcd) => etcd.put('key', 'later')],
    ['a get', (etcd: Etcd) => etcd.get('key').string()],
    ['a lease', (etcd: Etcd) => etcd.call('/v3/lease/grant', { TTL: 5 })],
    ['a lock', (etcd: Etcd) => etcd.lock('lock').acquire()],
  ])('and %s needs one election', (_, call) =>
    run({}, async (slow) => {
      const { leader, follower } = await resting(slow);
      fault(slow, leader);
      await slow.sleep(3_000);
      const startMs = Date.now();
      await call(clientAt(slow, follower));
      expect(Date.now() - startMs).toBeLessThan(500);
    }),
  );

  it.each([
    ['/v3/kv/put', '{"key":"YQ=="}'],
    ['/v3/lease/leases', '{}'],
    ['/v3/lease/timetolive', '{"ID":"1"}'],
  ])('and %s, which requires a leader, succeeds at its first attempt', (path, body) =>
    run({}, async (slow) => {
      const { leader, follower } = await resting(slow);
      fault(slow, leader);
      await slow.sleep(3_000);
      const headers = { 'x-etcd-endpoint': follower, 'grpc-metadata-hasleader': 'true' };
      const init = { method: 'POST', body, headers };
      const response = await slow.site.binding.fetch(`http://etcd${path}`, init);
      expect(response.status, await response.text()).toBe(200);
    }),
  );

  it('and a watcher that arrives then sees a key expire on time', () =>
    run({}, async (slow) => {
      const { etcd, leader, follower } = await resting(slow);
      const { revision } = await etcd.put('session', 'ada', { ttl: 5 });
      const dueMs = Date.now() + 5_000;
      await slow.sleep(200);
      fault(slow, leader);
      const watch = clientAt(slow, follower).watch().key('session').startRevision(revision);
      const events = (await watch.create())[Symbol.asyncIterator]();
      const types = [(await events.next()).value?.type, (await events.next()).value?.type];
      expect(types).toEqual(['put', 'delete']);
      expect(Date.now()).toBeLessThan(dueMs + 1_000);
    }));

  it('right after a grant, and the lease ends without a request', () =>
    run({}, async (slow) => {
      const { etcd, leader, follower } = await resting(slow);
      const { ID } = await etcd.call('/v3/lease/grant', { TTL: 5 });
      await etcd.call('/v3/kv/put', { key: new TextEncoder().encode('leased'), lease: ID });
      fault(slow, leader);
      await slow.sleep(ELECTED_MS + 6_000);
      const serializable = { key: new TextEncoder().encode('leased'), serializable: true };
      expect((await clientAt(slow, follower).call('/v3/kv/range', serializable)).kvs).toEqual([]);
    }));
});

it.each([
  ['stay in memory', () => {}],
  ['are evicted', (slow: SlowSite, name: string) => slow.site.object(name).hibernate()],
])('without a client, the watchdog replaces a lost leader, if the followers %s', (_, evict) =>
  run({}, async (slow) => {
    const { leader, follower, other } = await resting(slow);
    slow.site.object(leader).stop();
    for (const name of [follower, other]) evict(slow, name);
    await slow.sleep(limits.watchdogMs + 2 * ELECTED_MS);
    // The metrics of one member start no election.
    const init = { headers: { 'x-etcd-endpoint': follower } };
    const metrics = await (await slow.site.binding.fetch('http://etcd/metrics', init)).text();
    expect(metrics).toMatch(/^etcd_server_has_leader 1$/m);
    const startMs = Date.now();
    await clientAt(slow, follower).put('key', 'later');
    expect(Date.now() - startMs).toBeLessThan(100);
  }),
);

it("a follower that is evicted while it rests drops its leader's socket, and catches up", () =>
  run({}, async (slow) => {
    const { etcd, leader, follower, other } = await resting(slow);
    slow.site.object(follower).hibernate();
    expect(await slow.gapMs(1_000, putsAndGets(etcd))).toBeLessThan(300);
    slow.site.object(other).stop();
    await clientAt(slow, leader).put('large', 'x'.repeat(300_000));
    expect((await clientAt(slow, follower).get('large').string())?.length).toBe(300_000);
    const init = { headers: { 'x-etcd-endpoint': follower } };
    const metrics = await (await slow.site.binding.fetch('http://etcd/metrics', init)).text();
    expect(metrics).toMatch(/^edgetcd_requests_total\{kind="stream_frame"\} 0$/m);
  }));
