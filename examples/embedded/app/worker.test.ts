import { type Cluster, createCluster } from 'edgetcd/testing';
import { afterAll, beforeAll, expect, it } from 'vitest';
import app from './worker.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await createCluster({
    variables: { ETCD_ROOT_PASSWORD: 'secret', ALLOW_NONE_AUTHENTICATION: '' },
  });
});
afterAll(() => cluster.close());

it('counts every vote', async () => {
  const send = (method: string, path: string) =>
    app.fetch(new Request(`http://poll${path}`, { method }), { STORE: cluster.service() });
  await Promise.all(['/tea', '/tea', '/coffee', '/tea'].map((path) => send('POST', path)));
  expect((await send('POST', '/other')).status).toBe(404);
  expect(await (await send('GET', '/')).json()).toEqual({ coffee: 1, tea: 3 });
});
