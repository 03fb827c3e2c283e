import { createCluster } from 'edgetcd/testing';
import { expect, it } from 'vitest';
import worker from '../src/index.ts';

it('counts the visits of a page', async () => {
  const cluster = await createCluster({ config: 'wrangler.toml' });
  const visit = () => worker.fetch(new Request('http://app/shop'), cluster.env);
  await visit();
  expect(await (await visit()).json()).toEqual({ pathname: '/shop', visits: 2 });
  await cluster.close();
});
