import { createHash } from 'node:crypto';
import { afterAll, expect, it } from 'vitest';
import { HASHED_BYTES_MAX } from '../../src/shared/config/gateway.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();
// They have the same id, as a cluster has whose data directory was deleted.
const [former, current] = [await createCluster(), await createCluster()];
afterAll(() => Promise.all([former.close(), current.close()]));

function send(cluster: typeof former, method: string, headers = {}, body: string | null = null) {
  return cluster.binding.fetch('http://etcd/v3/keys/k', { method, headers, body });
}

it.each([0, HASHED_BYTES_MAX])(
  'takes no tag of another cluster after %i equal bytes',
  async (n) => {
    const first = await send(former, 'PUT', {}, `${'x'.repeat(n)}a`);
    const second = await send(current, 'PUT', {}, `${'x'.repeat(n)}b`);
    expect(second.headers.get('x-etcd-revision')).toBe(first.headers.get('x-etcd-revision'));
    const stale = first.headers.get('etag');
    expect((await send(current, 'GET', { 'if-none-match': stale })).status).toBe(200);
    for (const method of ['GET', 'PUT', 'DELETE']) {
      const { status, headers } = await send(current, method, { 'if-match': stale });
      expect([status, headers.get('etag')]).toEqual([412, second.headers.get('etag')]);
    }
    expect((await send(current, 'PUT', { 'if-none-match': stale }, 'next')).status).toBe(204);
    await send(former, 'PUT', {}, 'next');
  },
);

it('accepts the tag that an earlier release gave a large value', async () => {
  const value = 'x'.repeat(HASHED_BYTES_MAX + 1);
  const { headers } = await send(current, 'PUT', {}, value);
  const digest = createHash('sha256').update(value).digest('hex').slice(0, 16);
  const held = `"${headers.get('x-etcd-revision')}-${digest}"`;
  expect(headers.get('etag')).not.toBe(held);
  const read = await send(current, 'GET', { 'if-none-match': held });
  expect([read.status, read.headers.get('etag')]).toEqual([304, headers.get('etag')]);
  expect((await send(current, 'PUT', { 'if-none-match': held }, 'next')).status).toBe(412);
  expect((await send(current, 'PUT', { 'if-match': held }, value)).status).toBe(204);
  expect((await send(current, 'PUT', { 'if-match': held }, value)).status).toBe(412);
});

it('gives the repeat of a write with a tag its first response', async () => {
  const tag = (await send(current, 'PUT', {}, 'before')).headers.get('etag');
  const put = () => send(current, 'PUT', { 'if-match': tag, 'idempotency-key': 'a' }, 'after');
  const [first, repeat] = [await put(), await put()];
  expect([repeat.status, ...repeat.headers]).toEqual([204, ...first.headers]);
});

it.each([
  ['PUT', 'if-none-match', false],
  ['PUT', 'if-match', true],
  ['DELETE', 'if-match', true],
])('repeats a %s whose %s has a tag from before a restore', async (method, name, listsOwn) => {
  for (const ahead of [0, 1]) {
    const { headers } = await send(current, 'PUT', {}, 'before');
    const tags = [`"${Number(headers.get('x-etcd-revision')) + ahead}-0123456789abcdef"`];
    if (listsOwn) tags.push(headers.get('etag') as string);
    const sent = { [name]: tags.join(', '), 'idempotency-key': `${method} ${name} ${ahead}` };
    const first = await send(current, method, sent, 'after');
    // Now the store has passed the revision of the tag.
    await send(current, 'PUT', {}, 'later');
    const repeat = await send(current, method, sent, 'after');
    expect([repeat.status, ...repeat.headers]).toEqual([204, ...first.headers]);
    expect(await (await send(current, 'GET')).text()).toBe('later');
    expect((await send(current, 'PUT', sent, 'another request')).status).toBe(400);
  }
});

it('takes the right tag for another request than a tag from before a restore', async () => {
  const { headers } = await send(current, 'PUT', {}, 'before');
  const put = async (tag: string | null) =>
    (await send(current, 'PUT', { 'if-match': tag, 'idempotency-key': 'b' }, 'after')).status;
  expect(await put(`"${headers.get('x-etcd-revision')}-0123456789abcdef"`)).toBe(412);
  expect(await put(headers.get('etag'))).toBe(400);
});

it.each([
  ['WRITE', 'READWRITE'],
  ['READWRITE', 'WRITE'],
])(
  'repeats the PUT of a user whose permission has changed from %s to %s',
  async (before, after) => {
    await using cluster = await createCluster({ members: 1 });
    const post = async (method: string, request: object, headers = {}) => {
      const init = { method: 'POST', headers, body: JSON.stringify(request) };
      const response = await cluster.binding.fetch(`http://etcd/v3/auth/${method}`, init);
      expect(response.status).toBe(200);
      return (await response.json()) as { token: string };
    };
    const as = async (name: string) => ({
      authorization: (await post('authenticate', { name, password: 'p' })).token,
    });
    const permission = (permType: string) => ({ name: 'app', perm: { permType, key: btoa('k') } });
    await post('role/add', { name: 'app' });
    await post('role/grant', permission(before));
    for (const name of ['root', 'app']) {
      await post('user/add', { name, password: 'p' });
      await post('user/grant', { user: name, role: name });
    }
    await post('enable', {});
    const put = async (value: string) =>
      send(cluster, 'PUT', { ...(await as('app')), 'idempotency-key': 'a' }, value);
    const first = await put('v');
    await post('role/grant', permission(after), await as('root'));
    const repeat = await put('v');
    expect([repeat.status, ...repeat.headers]).toEqual([204, ...first.headers]);
    expect((await put('another request')).status).toBe(400);
    await post('role/grant', permission('READ'), await as('root'));
    expect((await put('v')).status).toBe(403);
  },
);
