import { expect, it, onTestFinished } from 'vitest';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import { restoreDeployment } from '../../src/cli/snapshot/restore_deployment.ts';
import { Console } from '../../src/node/common/console.ts';
import { readLeaseLimits } from '../../src/shared/config/reads/read_lease.ts';
import { limits } from '../../src/shared/config.ts';
import { Single } from '../support/state/single.ts';
import { NamedClusterSite, reliable } from '../support/testing/named_clusters.ts';

const TOKEN = 'the-token-of-the-operator-of-this-deployment';
const headers = { authorization: TOKEN };
const silent = new Console('error', { write: () => {} }, { write: () => {} });

/** A cluster with the longest read leases. Its time hurries while a call of the gateway waits. */
async function withReadLeases() {
  const variables = { EDGETCD_CLUSTERS: 'on', EDGETCD_OPERATOR_TOKEN: TOKEN };
  const site: NamedClusterSite = new NamedClusterSite(variables, ({ from }, deliver) =>
    from === gateway.isolate ? site.clock.hurry(deliver(), 60_000) : deliver(),
  );
  onTestFinished(() => site.close());
  const gateway = site.openGateway();
  const send = async (method: string, path: string, body?: string) => {
    const response = await gateway.fetch(`/clusters/a${path}`, {
      method,
      headers,
      ...(body && { body }),
    });
    expect(response.ok, await response.text()).toBe(true);
  };
  await send('PUT', '');
  const declaration = { declare: ['YQ=='], duration_ms: readLeaseLimits.msMax };
  await send('POST', '/v3/readleases', JSON.stringify(declaration));
  const startMs = site.clock.nowMs();
  return { site, gateway, send, passedMs: () => site.clock.nowMs() - startMs };
}

it('a restore outlasts the read leases', async () => {
  const { gateway, passedMs } = await withReadLeases();
  const client = new DeploymentClient(['http://edge/clusters/a'], TOKEN, (url, init) =>
    gateway.fetch(`${url}`.replace('http://edge', ''), init as RequestInit),
  );
  await restoreDeployment(client, { chunks: () => new Single().snapshotChunks() }, 0, silent);
  expect(passedMs()).toBeGreaterThan(readLeaseLimits.msMax);
});

it('a deletion outlasts the read leases', async () => {
  const { send, passedMs } = await withReadLeases();
  await send('DELETE', '');
  expect(passedMs()).toBeGreaterThan(readLeaseLimits.msMax);
});

it('no other jurisdiction gets the name of a deleted cluster while read leases last', async () => {
  const { site, passedMs } = await withReadLeases();
  const gateway = site.openGateway();
  const deleted = gateway.fetch('/clusters/a', { method: 'DELETE', headers });
  const create = { method: 'PUT', headers, body: '{"jurisdiction":"eu"}' };
  const statuses = new Set<number>();
  while (!statuses.has(201) && passedMs() < 60_000) {
    statuses.add((await gateway.fetch('/clusters/a', create)).status);
    await site.clock.advance(250);
  }
  expect(passedMs()).toBeGreaterThan(readLeaseLimits.msMax);
  expect([...statuses].slice(-2)).toEqual([503, 201]);
  expect((await site.clock.hurry(deleted, 60_000)).status).toBe(204);
});

it('large puts that wait for read leases hold up no others', async () => {
  const site = new NamedClusterSite({}, reliable);
  onTestFinished(() => site.close());
  const { fetch } = site.openGateway();
  const put = async (key: string, bytes: number) => {
    const body = JSON.stringify({ key_utf8: key, value_utf8: 'x' }).padEnd(bytes);
    const headers = { 'content-length': `${body.length}` };
    return (await fetch('/v3/kv/put', { method: 'POST', body, headers })).ok && key;
  };
  await site.clock.hurry(put('first', 0), 60_000);
  await site.clock.advance(2_000);
  const declaration = { declare: ['YQ=='], duration_ms: readLeaseLimits.msMax };
  await fetch('/v3/readleases', { method: 'POST', body: JSON.stringify(declaration) });
  const leased = { headers: { 'x-edgetcd-read': 'leased' } };
  while (!(await fetch('/v3/keys/a', leased)).headers.has('x-edgetcd-read-lease')) {
    await site.clock.advance(500);
  }
  const keys = ['a1', 'a2', 'a3', 'a4'];
  const waiting = keys.map((key) => put(key, limits.largeBodiesBytesMax / keys.length));
  const other = put('other', limits.largeBodyBytes);
  const all = site.clock.hurry(Promise.all(waiting), 60_000);
  expect(await Promise.race([other, ...waiting])).toBe('other');
  expect(await all).toEqual(keys);
});
