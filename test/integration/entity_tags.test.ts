import { afterAll, expect, it } from 'vitest';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();
// They have the same id, as a cluster has whose data directory was deleted.
const [former, current] = [await createCluster(), await createCluster()];
afterAll(() => Promise.all([former.close(), current.close()]));

function send(cluster: typeof former, method: string, headers = {}, body: string | null = null) {
  return cluster.binding.fetch('http://etcd/v3/keys/k', { method, headers, body });
}

it('takes no tag of another cluster for that of a value with the same revision', async () => {
  const first = await send(former, 'PUT', {}, 'former');
  const second = await send(current, 'PUT', {}, 'current');
  expect(second.headers.get('x-etcd-revision')).toBe(first.headers.get('x-etcd-revision'));
  const stale = first.headers.get('etag');
  expect((await send(current, 'GET', { 'if-none-match': stale })).status).toBe(200);
  for (const method of ['GET', 'PUT', 'DELETE']) {
    const { status, headers } = await send(current, method, { 'if-match': stale });
    expect([status, headers.get('etag')]).toEqual([412, second.headers.get('etag')]);
  }
  expect((await send(current, 'PUT', { 'if-none-match': stale }, 'next')).status).toBe(204);
});

it('gives the repeat of a write with a tag its first response', async () => {
  const tag = (await send(current, 'PUT', {}, 'before')).headers.get('etag');
  const put = () => send(current, 'PUT', { 'if-match': tag, 'idempotency-key': 'a' }, 'after');
  const [first, repeat] = [await put(), await put()];
  expect([repeat.status, ...repeat.headers]).toEqual([204, ...first.headers]);
});
