import { expect, it } from 'vitest';
import { EtcdLeaseInvalidError } from '../../src/client/index.ts';
import { releaseOf, Site } from '../support/testing/site.ts';

/** A client whose first grants arrive, but whose responses are lost in outages of 7 s. */
function cutOff(site: Site, outages: number, isRepeated = true) {
  let grants = 0;
  const fetch: Site['binding']['fetch'] = async (input, init) => {
    const response = await site.binding.fetch(input, init);
    if (!String(input).endsWith('/grant') || grants++ >= outages) return response;
    await site.clock.advance(7_000);
    if (isRepeated) throw new TypeError('fetch failed');
    return response;
  };
  return site.client({ binding: { fetch } });
}

it.each([
  ['a lost response', 1, true],
  ['a late response', 1, false],
  ['two late responses', 2, false],
])('a lease that expires behind %s is granted again', async (_, outages, isRepeated) => {
  await using site = new Site(await releaseOf());
  await site.hurry(site.client().get('a'));
  const lease = cutOff(site, outages, isRepeated).lease(5);
  await lease.put('a', 'up');
  await site.clock.advance(12_000);
  const { kvs } = await site.client().call('/v3/kv/range', { key: Uint8Array.of(97) });
  expect([kvs[0]?.lease, lease.signal.aborted]).toEqual([lease.id, false]);
});

it('a lease that always expires on its way ends with an error', async () => {
  await using site = new Site(await releaseOf());
  await site.hurry(site.client().get('a'));
  const lease = cutOff(site, Number.POSITIVE_INFINITY, false).lease(5);
  await expect(lease.grant()).rejects.toBeInstanceOf(EtcdLeaseInvalidError);
});

it('a lease that its caller has had is never granted again', async () => {
  await using site = new Site(await releaseOf());
  const etcd = site.client();
  const id = await site.hurry(etcd.lease(5, { keepalive: false }).grant());
  await site.clock.advance(7_000);
  const resumed = etcd.leaseById(id, { keepalive: true });
  await expect(resumed.grant()).rejects.toBeInstanceOf(EtcdLeaseInvalidError);
  expect((await etcd.call('/v3/lease/leases', {})).leases).toEqual([]);
});
