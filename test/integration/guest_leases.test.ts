import { expect, it, onTestFinished } from 'vitest';
import { limits } from '../../src/shared/config.ts';
import { NamedClusterSite, reliable } from '../support/testing/named_clusters.ts';

const BYTES = 300_000;
const SHARE = Math.floor(BYTES / limits.leaseBytes / 100);
const REFUSAL = 'EDGETCD_GUEST_LEASE_PERCENT';
const YEAR = { TTL: 31_536_000 };

// biome-ignore lint/suspicious/noExplicitAny: the JSON of any response
type Json = any;

/** A tenant whose guests have asked for twice their share at once, before an eviction. */
async function crowded(members = 1) {
  const roles = { guest: [{ permType: 'READWRITE', key_utf8: 'own/', prefix: true }] };
  const users = { ann: { password: 'secret', roles: ['guest'] } };
  const EDGETCD_CLUSTER_TEMPLATE = JSON.stringify({
    members,
    limits: { bytes: BYTES },
    roles,
    users,
  });
  const site = new NamedClusterSite({ EDGETCD_CLUSTER_TEMPLATE, [REFUSAL]: '1' }, reliable);
  onTestFinished(() => site.close());
  const post = async (role: string, path: string, body: object, headers = {}): Promise<Json> => {
    const init = { method: 'POST', headers, body: JSON.stringify(body) };
    const target = { cluster: 'shop', ...(role && { role }) };
    return (await site.openGateway().fetch(`/v3/${path}`, init, target)).json();
  };
  await post('root', 'kv/put', { key_utf8: 'order' });
  const grants = Array.from({ length: 2 * SHARE }, () => post('guest', 'lease/grant', YEAR));
  const granted = (await Promise.all(grants)).filter(({ ID }) => ID);
  site.deploy({});
  return { site, post, granted };
}

it.each([1, 3])(
  'guests get their share of leases at %i members, and others the rest',
  async (n) => {
    const { post, granted } = await crowded(n);
    expect(granted.length).toBeGreaterThanOrEqual(SHARE);
    expect((await post('guest', 'lease/grant', YEAR)).message).toContain(REFUSAL);
    expect(await post('root', 'lease/grant', YEAR)).toHaveProperty('ID');
    const { token } = await post('', 'auth/authenticate', { name: 'ann', password: 'secret' });
    expect(await post('', 'lease/grant', YEAR, { authorization: token })).toHaveProperty('ID');
  },
);

it('guests keep using their leases, and get new ones after a revocation or a raise', async () => {
  const { site, post, granted } = await crowded();
  expect(granted).toHaveLength(SHARE);
  const [{ ID }] = granted;
  expect(await post('guest', 'kv/put', { key_utf8: 'own/a', lease: ID })).toHaveProperty('header');
  expect((await post('guest', 'lease/keepalive', { ID })).result.TTL).toBe(`${YEAR.TTL}`);
  await post('guest', 'lease/revoke', { ID });
  expect(await post('guest', 'lease/grant', YEAR)).toHaveProperty('ID');
  expect((await post('guest', 'lease/keepalive', { ID })).result).not.toHaveProperty('TTL');
  site.deploy({ [REFUSAL]: '2' });
  expect(await post('guest', 'lease/grant', YEAR)).toHaveProperty('ID');
});

it('the share covers every call that creates a lease', async () => {
  const { post } = await crowded();
  await post('guest', 'kv/put', { key_utf8: 'own/a', ttl: 600 });
  const [{ lease }] = (await post('guest', 'kv/range', { key_utf8: 'own/a' })).kvs;
  const forCenturies = { key_utf8: 'own/b', ttl: 8e9 };
  const calls = {
    'lease/keepalive': { ID: lease },
    'kv/put': { key_utf8: 'own/b', lease },
    'kv/txn': { success: [{ request_put: forCenturies }] },
    'kv/increment': forCenturies,
    'lock/lock': { name: btoa('own/lock') },
  };
  for (const [path, body] of Object.entries(calls)) {
    expect(JSON.stringify(await post('guest', path, body)), path).toContain(REFUSAL);
  }
  expect((await post('root', 'lease/leases', {})).leases).toHaveLength(SHARE);
});
