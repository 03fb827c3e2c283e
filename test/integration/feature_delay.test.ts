import { expect, it } from 'vitest';
import { ANONYMOUS, type MemberRpc } from '../../src/shared/api/call.ts';
import { FEATURE_LEVEL, levelBefore } from '../../src/shared/config/features.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();
const HOUR_MS = 3_600_000;

async function levelOf({ env }: Awaited<ReturnType<typeof createCluster>>, object: string) {
  const member = env.MEMBER.getByName(`edgetcd/${object}`) as MemberRpc;
  const read = '{"key":"YQ==","serializable":true}';
  return (await member.call('/v3/kv/range', read, ANONYMOUS)).featureLevel;
}

it('idle clusters raise their level after the delay, and later ones begin with it', async () => {
  await using cluster = await createCluster({ variables: { EDGETCD_FEATURE_DELAY: '72h' } });
  const create = (name: string) =>
    cluster.binding.fetch(`http://etcd/clusters/${name}/v3/keys/a`, { method: 'PUT', body: '1' });
  const levels = () => Promise.all(['m2', 'clusters/early/m1'].map((o) => levelOf(cluster, o)));

  await create('early');
  await cluster.clock.advance(71 * HOUR_MS);
  expect(await levels()).toEqual([levelBefore(FEATURE_LEVEL), levelBefore(FEATURE_LEVEL)]);
  await cluster.clock.advance(2 * HOUR_MS);
  expect(await levels()).toEqual([FEATURE_LEVEL, FEATURE_LEVEL]);
  await create('late');
  expect(await levelOf(cluster, 'clusters/late/m1')).toBe(FEATURE_LEVEL);
});

it('a new deployment has all features from its first request on', async () => {
  await using cluster = await createCluster({ variables: { EDGETCD_FEATURE_DELAY: '' } });
  for (const etcd of [cluster.client({ cluster: 'first' }), cluster.client()]) {
    await etcd.put('a', '1', { ttl: 60, leaseFallback: false });
    expect(await etcd.get('a').withDeadlines().kv()).toHaveProperty('expiresAt');
  }
});

it('a downgrade reaches the directory, so later clusters begin at the earlier level', async () => {
  await using cluster = await createCluster({ variables: { EDGETCD_FEATURE_DELAY: '' } });
  const downgrade = (action: 'ENABLE' | 'CANCEL', etcd = cluster.client()) =>
    etcd.call('/v3/maintenance/downgrade', { action, version: '3.4' });
  const directoryLevel = () => levelOf(cluster, 'clusters/directory');
  const earlier = levelBefore(FEATURE_LEVEL);

  // The root of a named cluster may be a stranger.
  await cluster.client({ cluster: 'tenant' }).put('a', '1', { ttl: 60 });
  await downgrade('ENABLE', cluster.client({ cluster: 'tenant' }));
  expect(await directoryLevel()).toBe(FEATURE_LEVEL);

  await downgrade('ENABLE');
  await expect(downgrade('ENABLE')).rejects.toThrow(/^etcdserver: cluster has a downgrade job/);
  await cluster.client({ cluster: 'late' }).put('a', '1', { ttl: 60 });
  expect(await directoryLevel()).toBe(earlier);
  expect(await levelOf(cluster, 'clusters/late/m1')).toBe(earlier);

  await downgrade('CANCEL');
  await expect(downgrade('CANCEL')).rejects.toThrow(/^etcdserver: no inflight downgrade job/);
  await cluster.clock.advance(10_000);
  // This wakes the directory, which raises its level only while it is awake.
  await cluster.client({ cluster: 'last' }).put('a', '1');
  await cluster.clock.advance(10_000);
  expect(await directoryLevel()).toBe(FEATURE_LEVEL);
});
