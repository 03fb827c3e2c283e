import { type Cluster, createCluster } from 'edgetcd/testing';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { discover, register } from './registry.ts';

const auth = { username: 'root', password: 'secret' };
let cluster: Cluster;
beforeAll(async () => {
  cluster = await createCluster({
    variables: { ETCD_ROOT_PASSWORD: 'secret', ALLOW_NONE_AUTHENTICATION: '' },
  });
});
afterAll(() => cluster.close());

it('lists the servers that run', async () => {
  const abort = new AbortController();
  const seen = discover(cluster.client({ auth }), 'echo', abort.signal);
  const next = async () => (await seen.next()).value;
  expect(await next()).toEqual([]);

  const stopped = await register(cluster.client({ auth }), 'echo', 'http://a');
  expect(await next()).toEqual(['http://a']);
  const crashed = await register(cluster.client({ auth }), 'echo', 'http://b');
  expect(await next()).toEqual(['http://a', 'http://b']);

  await stopped.revoke();
  expect(await next()).toEqual(['http://b']);
  // A server that has crashed does not renew its lease.
  crashed.release();
  await cluster.clock.advance(15_000);
  expect(await next()).toEqual([]);
  abort.abort();
});
