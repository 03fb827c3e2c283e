import { expect, it } from 'vitest';
import { FEATURE_LEVEL, levelOf } from '../../src/shared/config/features.ts';
import { releaseOf, Site, THIS_CHECKOUT } from '../support/testing/site.ts';

/** Retries of writes to /v3/keys whose translation has changed since the first attempt. */

async function send(site: Site, method: string, path: string, headers = {}, body = 'v') {
  const response = await site.hurry(
    site.binding.fetch(`http://etcd${path}`, { method, headers, body }),
  );
  const [tag, revision] = ['etag', 'x-etcd-revision'].map((name) => response.headers.get(name));
  return { status: response.status, tag, revision };
}

it.each(['PUT', 'DELETE'])(
  'repeats a %s with a tag beyond the limit on requests',
  async (method) => {
    await using site = new Site(await releaseOf());
    await site.hurry(site.client().clusters.create('a', { limits: { requestsPerSecond: 5 } }));
    const path = '/clusters/a/v3/keys/k';
    const { tag } = await send(site, 'PUT', path);
    const write = (key: string) =>
      send(site, method, path, { 'if-match': tag, 'idempotency-key': key });
    const first = await write('first');
    // They arrive together, so the limit cannot recover in between.
    const [retries, others] = await Promise.all(
      ['first', 'other'].map((key) => Promise.all(Array.from({ length: 20 }, () => write(key)))),
    );
    expect(retries).toEqual(Array(20).fill({ ...first, status: 204 }));
    expect(others?.map(({ status }) => status)).toContain(429);
  },
);

it('repeats a PUT with deadline_ms at members that give it a lease', async () => {
  await using site = new Site(await releaseOf(THIS_CHECKOUT, levelOf('deadlines') - 1));
  const atMs = site.clock.nowMs() + 600_000;
  const put = (ms: number) =>
    send(site, 'PUT', `/v3/keys/k?deadline_ms=${ms}`, { 'idempotency-key': 'a' });
  const first = await put(atMs);
  await site.clock.advance(5_000);
  expect(await put(atMs)).toEqual({ ...first, status: 201 });
  expect((await put(atMs + 5_000)).status).toBe(400);
});

it('repeats a PUT across a change of the feature level, in both directions', async () => {
  const earlier = levelOf('writeIdentity') - 1;
  await using site = new Site(await releaseOf(THIS_CHECKOUT, earlier), 1, {
    EDGETCD_FEATURE_DELAY: '0',
  });
  const upgrade = async () => site.deploy(await releaseOf());
  const downgrade = () => site.hurry(site.client().maintenance.downgrade('ENABLE', '3.4'));
  for (const [change, level] of [
    [upgrade, FEATURE_LEVEL],
    [downgrade, earlier],
  ] as const) {
    const { tag, revision } = await send(site, 'PUT', '/v3/keys/k');
    const future = `"${Number(revision) + 3}-0123456789abcdef"`;
    const putAll = async (value: string) => {
      const results = [];
      for (const [i, tags] of [{ 'if-match': tag }, { 'if-none-match': future }, {}].entries()) {
        const headers = { ...tags, 'idempotency-key': `${level} ${i}` };
        results.push(await send(site, 'PUT', '/v3/keys/k', headers, value));
      }
      return results;
    };
    const first = await putAll('v');
    await change();
    await send(site, 'PUT', '/v3/keys/k');
    await site.clock.advance(10_000);
    expect(await site.level()).toBe(level);
    expect(await putAll('v')).toEqual(first.map((each) => ({ ...each, status: 204 })));
    expect((await putAll('another')).map(({ status }) => status)).toEqual([400, 400, 400]);
  }
});
