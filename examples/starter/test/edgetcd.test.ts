import { createCluster } from 'edgetcd/testing';
import { expect, it } from 'vitest';

it('stores a value until its lease ends', async () => {
  const cluster = await createCluster({ config: 'wrangler.toml' });
  const etcd = cluster.client();
  await etcd.put('greeting', 'hello', { ttl: 60 });
  expect(await etcd.get('greeting')).toBe('hello');
  await cluster.clock.advance(62_000);
  expect(await etcd.get('greeting')).toBe(null);
  await cluster.close();
});
