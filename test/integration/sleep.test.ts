import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { withReplaced } from '../../src/shared/api/placement/move_plan.ts';
import type { Cluster, ClusterOptions } from '../../src/testing/api.ts';
import type { ClusterClock } from '../../src/testing/clock.ts';
import { allowErrors } from '../support/error_logs.ts';
import { builtModule } from '../support/testing/build.ts';
import { NamedClusterSite, reliable } from '../support/testing/named_clusters.ts';
import { releaseOf, Site } from '../support/testing/site.ts';
import { founded, run } from '../support/testing/stalls.ts';

const { createCluster } = await builtModule();
const MINUTE_MS = 60_000;

async function started(members: 1 | 3, variables: ClusterOptions['variables'] = {}) {
  const cluster = await createCluster({ members, variables });
  onTestFinished(() => cluster.close());
  return { cluster, clock: cluster.clock as ClusterClock, etcd: cluster.client() };
}

describe.each([1, 3] as const)('a sleeping cluster of %i', (members) => {
  it('keeps the history of lone writes for the retention, and no longer', async () => {
    const { clock, etcd } = await started(members, { ETCD_AUTO_COMPACTION_RETENTION: '1h' });
    await etcd.put('key', 'old');
    const revision = (await etcd.get('key').kv())?.modRevision ?? 0;
    const old = () => etcd.get('key').revision(revision);
    await clock.advance(300 * MINUTE_MS);
    await etcd.put('key', 'new');
    await clock.advance(50 * MINUTE_MS);
    expect(await old()).toBe('old');
    await clock.advance(100 * MINUTE_MS);
    await expect(old()).rejects.toThrow('compacted');
  });

  it('tells the TTL of a lease at the path of etcd 3.3 after an eviction', async () => {
    const { cluster, clock, etcd } = await started(members);
    const ID = await etcd.lease(3_600, { keepalive: false }).grant();
    const headers = { 'x-etcd-endpoint': await cluster.leader() };
    await clock.advance(MINUTE_MS);
    const init = { method: 'POST', headers, body: `{"ID":"${ID}"}` };
    const response = await cluster.binding.fetch('http://etcd/v3/kv/lease/timetolive', init);
    expect(await response.json()).toMatchObject({ grantedTTL: '3600' });
  });
});

it.each(['add', 'remove'])(
  'a wake hides no failed voter from the check of a member %s',
  async (change) => {
    await using cluster = await createCluster();
    const etcd = cluster.client();
    const leader = await cluster.leader();
    const { members } = await etcd.call('/v3/cluster/member/list', {});
    const [failed, healthy] = members.filter(({ name }) => name !== leader);
    await cluster.stop(failed?.name ?? '');
    // The cluster sleeps by then, and its leader is still in memory.
    await cluster.clock.advance(8_000);
    const body = JSON.stringify(
      change === 'add' ? { peerURLs: ['do://m4'] } : { ID: `${healthy?.ID}` },
    );
    const response = cluster.binding.fetch(`http://etcd/v3/cluster/member/${change}`, {
      method: 'POST',
      body,
    });
    await cluster.clock.advance(3_000);
    expect(await (await response).text()).toContain('etcdserver: unhealthy cluster');
    await etcd.put('key', 'the quorum is intact');
  },
);

it('a follower removes a failed voter before its call to the leader times out', async () => {
  await using cluster = await createCluster();
  const leader = await cluster.leader();
  const { members } = await cluster.client().call('/v3/cluster/member/list', {});
  const [failed, healthy] = members.filter(({ name }) => name !== leader);
  await cluster.stop(failed?.name ?? '');
  await cluster.clock.advance(8_000);
  const response = cluster.binding.fetch('http://etcd/v3/cluster/member/remove', {
    method: 'POST',
    headers: { 'x-etcd-endpoint': healthy?.name ?? '' },
    body: JSON.stringify({ ID: `${failed?.ID}` }),
  });
  await cluster.clock.advance(3_000);
  expect((await response).status).toBe(200);
});

it('meters the rows of the alarm that a lone write sets and removes', async () => {
  await using cluster = await createCluster({ members: 3 });
  const etcd = cluster.client();
  const meteredRows = async () => {
    const headers = { 'x-etcd-endpoint': 'm2' };
    const text = await (await cluster.binding.fetch('http://etcd/metrics', { headers })).text();
    return Number(/^edgetcd_storage_rows_written_total (\d+)$/m.exec(text)?.[1]);
  };
  const puts = 10;
  await cluster.clock.advance(MINUTE_MS);
  const before = await meteredRows();
  for (let i = 0; i < puts; i++) {
    await etcd.put('key', 'value');
    await cluster.clock.advance(3_000);
  }
  // The database alone writes two or three rows for each.
  expect(((await meteredRows()) - before) / puts).toBeGreaterThan(4);
});

describe('the election that ends a sleep', () => {
  const HAS_LEADER = { 'grpc-metadata-hasleader': 'true' };
  const PUT = ['/v3/kv/put', '{"key":"YQ=="}'] as const;
  const TIME_TO_LIVE = ['/v3/lease/timetolive', '{"ID":"8"}'] as const;
  const WATCH = ['/v3/watch', '{"create_request":{"key":"YQ=="}}'] as const;

  /** @returns the start of the response */
  async function post(cluster: Cluster, at: string, call: readonly string[], more = {}) {
    const headers = { 'x-etcd-endpoint': at, ...more };
    const init = { method: 'POST', headers, body: call[1] ?? '' };
    const reader = (await cluster.binding.fetch(`http://etcd${call[0]}`, init)).body?.getReader();
    const text = new TextDecoder().decode((await reader?.read())?.value);
    await reader?.cancel();
    return text;
  }

  it.each([
    ['timetolive', TIME_TO_LIVE, {}],
    ['a put that requires a leader', PUT, HAS_LEADER],
    ['a watch that requires a leader', WATCH, HAS_LEADER],
  ])('does not fail %s', async (_name, call, headers) => {
    const { cluster, clock } = await started(3);
    await post(cluster, 'm1', ['/v3/lease/grant', '{"ID":"8","TTL":"5000"}']);
    for (const waker of cluster.members) {
      await clock.advance(MINUTE_MS);
      const responses = [post(cluster, waker, PUT)];
      for (let i = 0; i < 15; i++) {
        for (const at of cluster.members) responses.push(post(cluster, at, call, headers));
        await new Promise((resolve) => setImmediate(resolve));
      }
      const texts = await Promise.all(responses);
      expect(texts.filter((text) => !text.includes('"revision"'))).toEqual([]);
    }
  });

  it.each([true, false])(
    'ends with no leader at a member that is cut off (led: %s)',
    async (led) => {
      const { cluster, clock } = await started(3);
      const leader = await cluster.leader();
      const left = cluster.members.find((name) => (name === leader) === led) ?? '';
      await clock.advance(MINUTE_MS);
      const others = cluster.members.filter((name) => name !== left);
      await Promise.all(others.map((name) => cluster.stop(name).catch(() => {})));
      const waking = post(cluster, left, PUT);
      await clock.advance(led ? 100 : 2_500);
      const init = { method: 'POST', headers: { 'x-etcd-endpoint': left, ...HAS_LEADER } };
      const watch = cluster.binding.fetch(`http://etcd${WATCH[0]}`, { ...init, body: WATCH[1] });
      const watched = watch.then((response) => response.text());
      const calls = Promise.all(
        [PUT, TIME_TO_LIVE].map((call) => post(cluster, left, call, HAS_LEADER)),
      );
      const startMs = clock.nowMs();
      const noLeader = expect.stringContaining('etcdserver: no leader');
      expect(await clock.hurry(calls, MINUTE_MS)).toEqual([noLeader, noLeader]);
      expect(clock.nowMs() - startMs).toBeLessThan(3_000);
      expect(await clock.hurry(watched, MINUTE_MS)).toEqual(noLeader);
      expect(clock.nowMs() - startMs).toBeLessThan(16_000);
      await clock.hurry(waking, MINUTE_MS);
    },
  );
});

it('a follower compacts for a leader that is lost in its sleep', async () => {
  await using site = new Site(await releaseOf(), 3, { ETCD_AUTO_COMPACTION_RETENTION: '1h' });
  const etcd = site.client();
  const { revision } = await site.hurry(etcd.put('key', 'old'));
  await site.hurry(etcd.put('key', 'new'));
  await site.loseLeader(etcd, MINUTE_MS);
  await site.clock.advance(180 * MINUTE_MS);
  await expect(etcd.get('key').revision(revision).serializable()).rejects.toThrow('compacted');
});

it('a learner that was removed before it could join stops its timers', async () => {
  await using site = new Site(await releaseOf());
  const etcd = site.client();
  site.object('m2').stop();
  const learner = { peerURLs: ['do://m2'], isLearner: true };
  const { member } = await site.hurry(etcd.call('/v3/cluster/member/add', learner));
  await site.hurry(etcd.call('/v3/cluster/member/remove', { ID: member?.ID ?? 0n }));
  site.object('m2').start();
  // A late frame of the leader starts the object.
  await site.hurry(site.stub('m2').raft(new ArrayBuffer(0)));
  await site.clock.advance(2 * MINUTE_MS);
  const timers = vi.spyOn(site.clock, 'after');
  await site.clock.advance(MINUTE_MS);
  expect(timers).not.toHaveBeenCalled();
});

it('a move ends without a request, although a deploy resets all members', async () => {
  allowErrors(/permanently removed/);
  const release = await releaseOf();
  await using site = new Site(release);
  const etcd = site.client();
  const newcomer = { peerURLs: [withReplaced('do://m2?location=oc', ['m1'])], isLearner: true };
  await site.hurry(etcd.call('/v3/cluster/member/add', newcomer));
  site.deploy(release);
  await site.clock.advance(2 * MINUTE_MS);
  const { members } = await site.hurry(etcd.call('/v3/cluster/member/list', {}));
  expect(members.map(({ name }) => name)).toEqual(['m2']);
});

it('an evicted leader promotes a learner that has its log', async () => {
  const { cluster, clock, etcd } = await started(1);
  const learner = { peerURLs: ['do://m2'], isLearner: true };
  const { member } = await etcd.call('/v3/cluster/member/add', learner);
  await clock.advance(MINUTE_MS);
  const init = { method: 'POST', body: `{"ID":"${member?.ID}"}` };
  const response = cluster.binding.fetch('http://etcd/v3/cluster/member/promote', init);
  await clock.advance(1_000);
  expect((await response).status).toBe(200);
});

it.each(['m1=do://m1', 'm1=do://m1,m2=do://m2,m3=do://m3'])(
  'health probes alone end NOSPACE after a deploy has raised the quota of %s',
  async (ETCD_INITIAL_CLUSTER) => {
    const variables = { ETCD_INITIAL_CLUSTER, ETCD_QUOTA_BACKEND_BYTES: '500000' };
    const site = new NamedClusterSite(variables, reliable);
    onTestFinished(() => site.close());
    const ask = async (path: string, init?: RequestInit) => {
      const text = await (await site.clock.hurry(site.fetchAnew(path, init), MINUTE_MS)).text();
      await site.clock.advance(2_000);
      return text;
    };
    for (let i = 0; i < 8; i++) {
      const body = JSON.stringify({ key_utf8: `k${i}`, value_utf8: 'x'.repeat(100_000) });
      await ask('/v3/kv/put', { method: 'POST', body });
    }
    expect(await ask('/health')).toContain('ALARM NOSPACE');
    await site.clock.advance(MINUTE_MS);
    site.deploy({ ETCD_QUOTA_BACKEND_BYTES: '10000000' });
    await ask('/health');
    expect(await ask('/health')).toContain('"health":"true"');
  },
);

it('a crash loses at most a minute of the time for which a stream was open', async () => {
  await using cluster = await createCluster({ members: 1 });
  const init = { method: 'POST', body: '{"create_request":{"key":"YQ=="}}' };
  const watch = await cluster.binding.fetch('http://etcd/v3/watch', init);
  watch.text().catch(() => {});
  await cluster.clock.advance(5 * MINUTE_MS);
  await cluster.stop('m1');
  await cluster.start('m1');
  const text = await cluster.client().maintenance.metrics();
  expect(Number(/^edgetcd_active_seconds_total (\S+)$/m.exec(text)?.[1])).toBeGreaterThan(235);
});

it.each([1, 3, 5])('occasional reads let %i members sleep again after some writes', (members) =>
  run({ members }, async (slow) => {
    const { etcd } = await founded(slow);
    const repeat = async (count: number, pauseMs: number, call: () => PromiseLike<unknown>) => {
      for (let i = 0; i < count; i++) await Promise.all([call(), slow.sleep(pauseMs)]);
    };
    await repeat(10, 1_000, () => etcd.put('key', 'draft'));
    await repeat(10, 2_000, () => etcd.get('key'));
    const before = slow.awakeMs;
    await repeat(30, 2_000, () => etcd.get('key'));
    expect((slow.awakeMs - before) / members).toBeLessThan(MINUTE_MS / 10);
  }),
);
