import { describe, expect, it } from 'vitest';
import type { Cluster } from '../../src/testing/api.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();
const MINUTE_MS = 60_000;

async function open(members: 1 | 3) {
  const cluster = await createCluster({ members });
  const etcd = cluster.client();
  return {
    cluster,
    grant: async (TTL: number) => (await etcd.call('/v3/lease/grant', { TTL })).ID,
    exists: async (ID: bigint) => (await etcd.call('/v3/lease/timetolive', { ID })).TTL >= 0n,
    async keepAlive(ID: bigint) {
      const init = { method: 'POST', body: `{"ID":"${ID}"}` };
      const response = await cluster.binding.fetch('http://etcd/v3/lease/keepalive', init);
      expect(await response.text()).toContain('"TTL"');
    },
    /** Without the entries that open a term, as each wake of an evicted leader does. */
    async entries() {
      const { raftIndex, raftTerm } = await etcd.maintenance.status();
      return Number(raftIndex) - Number(raftTerm);
    },
    [Symbol.asyncDispose]: () => cluster.close(),
  };
}

/** Resets the leader while it is awake, so that no member knows the deadlines. */
async function reset(cluster: Cluster): Promise<void> {
  const leader = await cluster.leader();
  await cluster.stop(leader);
  await cluster.start(leader);
}

describe.each([1, 3] as const)('with %i members whose leader is reset within the TTL', (size) => {
  it.each([
    [30, 20_000],
    [180, 170_000],
    [420, 400_000],
    [7_200, 50 * MINUTE_MS],
  ])('a lease of %i s ends on time, and one with keepalives stays', async (ttl, everyMs) => {
    await using site = await open(size);
    const { clock } = site.cluster;
    const [abandoned, kept] = [await site.grant(ttl), await site.grant(ttl)];
    const dueMs = clock.nowMs() + 1000 * ttl;
    const lastMs = dueMs + Math.min(10 * MINUTE_MS, 2 * MINUTE_MS + 2000 * ttl);
    while (clock.nowMs() < lastMs) {
      if (clock.nowMs() < dueMs - 2_000) expect(await site.exists(abandoned)).toBe(true);
      await site.keepAlive(kept);
      await reset(site.cluster);
      await clock.advance(Math.max(0, Math.min(everyMs, lastMs - clock.nowMs())));
    }
    expect([await site.exists(abandoned), await site.exists(kept)]).toEqual([false, true]);
  });
});

it('keepalives write nothing for a short lease, and rarely for a long one', async () => {
  await using site = await open(3);
  const long = await site.grant(3_600);
  await site.cluster.clock.advance(1_000);
  const entriesFor = async (id: bigint, minutes: number) => {
    const before = await site.entries();
    for (let i = 0; i < minutes; i++) {
      await site.cluster.clock.advance(MINUTE_MS);
      await site.keepAlive(id);
    }
    return (await site.entries()) - before;
  };
  expect(await entriesFor(long, 6)).toBe(0);
  expect(await entriesFor(long, 12)).toBe(2);
  expect(await entriesFor(await site.grant(420), 20)).toBe(0);
});

it('the renewals of a presence write nothing after the first', async () => {
  await using site = await open(3);
  await site.cluster.client().presence('ann', 'online');
  await site.cluster.clock.advance(10 * MINUTE_MS);
  const before = await site.entries();
  await site.cluster.clock.advance(20 * MINUTE_MS);
  expect(await site.entries()).toBe(before);
});

it('a lease whose checkpoint has passed in an outage waits for its keepalive', async () => {
  await using site = await open(1);
  const id = await site.grant(600);
  await site.cluster.clock.advance(100);
  await site.cluster.stop('m1');
  await site.cluster.clock.advance(60 * MINUTE_MS);
  await site.cluster.start('m1');
  await site.cluster.clock.advance(20_000);
  await site.keepAlive(id);
});
