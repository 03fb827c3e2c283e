import { expect, it, onTestFinished } from 'vitest';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import { restoreDeployment } from '../../src/cli/snapshot/restore_deployment.ts';
import { Single } from '../support/state/single.ts';
import { NamedClusterSite, reliable } from '../support/testing/named_clusters.ts';

const OPERATOR = 'the-token-of-the-operator-0123456789';

it('a member keeps the parts of a backup that arrive further apart than an eviction', async () => {
  const site = new NamedClusterSite({ EDGETCD_OPERATOR_TOKEN: OPERATOR }, reliable);
  onTestFinished(() => site.close());
  const source = new Single();
  for (const key of ['a', 'b', 'c']) source.put(key, 'v'.repeat(300_000));
  const chunks = source.snapshotChunks();
  const offsets: string[] = [];
  const client = new DeploymentClient(['http://etcd'], OPERATOR, async (url, init) => {
    const { pathname, search, searchParams } = new URL(url);
    const at = searchParams.get('at');
    if (at !== null) offsets.push(at);
    await site.clock.advance(at === null ? 500 : 15_000);
    return site.clock.hurry(site.fetchAnew(pathname + search, init as RequestInit), 60_000);
  });
  await restoreDeployment(client, { chunks: () => chunks }, 0, { line: () => {} });
  expect(offsets.length).toBeGreaterThan(1);
  expect(offsets).toEqual([...new Set(offsets)]);
  const body = JSON.stringify({ key_utf8: 'a', range_end_utf8: 'z', count_only: true });
  const counting = site.fetchAnew('/v3/kv/range', { method: 'POST', body });
  const reply = await site.clock.hurry(counting, 60_000);
  expect(await reply.json()).toMatchObject({ count: '3' });
});
