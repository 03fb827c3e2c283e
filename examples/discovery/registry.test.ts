import { type Cluster, createCluster } from 'edgetcd/testing';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { discover, register } from './registry.ts';

const auth = { username: 'root', password: 'secret' };
let cluster: Cluster;
beforeAll(async () => {
  cluster = await createCluster({
    variables: { ETCD_ROOT_PASSWORD: 'secret', ALLOW_NONE_AUTHENTICATION: '' },
  });
});
afterAll(() => cluster.close());

it('lists the servers that run, also after an outage', async () => {
  const etcd = cluster.client({ auth });
  let listed: readonly string[] = [];
  await discover(etcd, 'echo', (urls) => (listed = urls));
  const lists = (...urls: string[]) => vi.waitFor(() => expect(listed).toEqual(urls), 20_000);

  const stopped = await register(cluster.client({ auth }), 'echo', 'http://a');
  await register(cluster.client({ auth }), 'echo', 'http://b');
  await lists('http://a', 'http://b');
  await stopped.leave();
  await lists('http://b');

  // The store is away for longer than a registration lasts.
  for (const member of cluster.members) await cluster.stop(member);
  await cluster.clock.advance(15_000);
  for (const member of cluster.members) await cluster.start(member);
  await cluster.clock.advance(30_000);
  await register(cluster.client({ auth }), 'echo', 'http://c');
  await lists('http://b', 'http://c');
}, 60_000);
