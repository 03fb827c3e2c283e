import { type Cluster, createCluster } from 'edgetcd/testing';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { countVisit } from '../src/visits.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await createCluster({ config: 'wrangler.toml' });
});
afterAll(() => cluster.close());

it('counts every one of many concurrent visits', async () => {
  const etcd = cluster.client();
  const visits = Array.from({ length: 10 }, () => countVisit(etcd, '/'));
  expect((await Promise.all(visits)).sort((a, b) => a - b)).toEqual([
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10,
  ]);
});
