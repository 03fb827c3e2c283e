import { describe, expect, it, vi } from 'vitest';
import { KeyvEdgetcd } from '../../src/client/adapters/keyv.ts';
import type { PutBuilder } from '../../src/client/index.ts';
import { limits } from '../../src/shared/config.ts';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { cases } from '../support/cases.ts';
import { releaseOf } from '../support/testing/site.ts';
import { drawRefusal, LOCAL, SmallPlan } from '../support/testing/small_plan.ts';

const release = await releaseOf();
const HOUR_SECONDS = 3_600;
/** For each way. */
const SEEDS = Number(process.env['FULL_SEEDS'] ?? cases(10));
const FIRST_SEED = Number(process.env['FULL_FIRST_SEED'] ?? 0);

const HIGH_QUOTA = { ETCD_QUOTA_BACKEND_BYTES: '2000000000' };
/** As in a database of 1 GB, flushes and the log take only a part of it. */
const SHORT_LOG = { ETCD_SNAPSHOT_COUNT: '10', ETCD_SNAPSHOT_CATCHUP_ENTRIES: '10' };

interface Way {
  readonly shape?: (put: PutBuilder, lease: bigint) => PutBuilder;
  readonly empty: (plan: SmallPlan, lease: bigint) => Promise<unknown>;
}

const leased: Way['shape'] = (put, lease) => put.lease(lease);
const wait: Way['empty'] = ({ site }) => site.clock.advance(2_000 * HOUR_SECONDS);

const WAYS: Record<string, Way> = {
  'one deletion': { empty: ({ site, etcd }) => site.hurry(etcd.delete().prefix('k:')) },
  'the clear() of an adapter': {
    empty: ({ site, etcd }) =>
      site.hurry(Object.assign(new KeyvEdgetcd(etcd), { namespace: 'k' }).clear()),
  },
  'deletions of single keys': {
    async empty(plan) {
      const { etcd, keys } = plan;
      for (let at = 0; at < keys.length; at += 16) {
        const some = keys.slice(at, at + 16).map((key) => etcd.delete().key(key));
        await plan.persist(() =>
          etcd
            .txn()
            .then(...some)
            .commit(),
        );
      }
    },
  },
  'a revocation beside an open snapshot': {
    shape: leased,
    async empty(plan, ID) {
      const snapshot = await plan.openSnapshot();
      await plan.site.hurry(plan.etcd.call('/v3/lease/revoke', { ID }));
      await expect(plan.site.hurry(snapshot.arrayBuffer())).rejects.toThrow('ask again');
    },
  },
  'the end of a lease': { shape: leased, empty: wait },
  deadlines: { shape: (put) => put.ttl(HOUR_SECONDS), empty: wait },
};

describe.each(Object.entries(WAYS))('a full database is emptied by %s', (name, way) => {
  const first = FIRST_SEED + 101 * Object.keys(WAYS).indexOf(name);
  it.each(Array.from({ length: SEEDS }, (_, i) => first + i))('seed %i', async (seed) => {
    const prng = seededPrng(seed);
    const members = seed % 2 === 0 ? 1 : 3;
    const variables = seed % 3 === 1 ? HIGH_QUOTA : {};
    const refusal = drawRefusal(prng);
    const plan = new SmallPlan(release, prng, members, variables, refusal);
    const { etcd, site } = plan;
    const lease = await plan.persist(() => etcd.lease(HOUR_SECONDS, { keepalive: false }).grant());
    const valueBytes = intBetween(prng, 0, 2) === 0 ? 1_000 : 0;
    const advice = await plan.fill('k:', (put) => way.shape?.(put, lease) ?? put, valueBytes);
    // A write that another member's alarm overtakes gets etcd's text alone.
    expect(advice).toContain(members === 1 ? 'edgetcd del' : 'database space exceeded');
    expect(await plan.count('k:')).toBe(plan.keys.length);
    site.deploy(release);
    await plan.count('k:');
    // A member that has recorded its limit never fails again. Any other may still meet it, and
    // probes twice if it has no reserve, as these members have none while they keep their log.
    const allowed = plan.databases.map((database) => {
      const isKnown = database.table('meta').get('refusedBytes') !== undefined;
      const restarts = 1 + (refusal.isAtCommit ? 2 * limits.probeAttempts : 0);
      return database.failures + (isKnown ? 0 : restarts);
    });

    await way.empty(plan, lease);
    expect(await plan.count('k:')).toBe(0);
    await plan.persist(() => etcd.put('again', ''));
    expect((await plan.rescued()).keyCount).toBe(2);
    const excess = plan.databases.map(({ failures }, i) => failures - (allowed[i] ?? 0));
    expect(Math.max(...excess)).toBeLessThanOrEqual(0);
  });
});

describe('a database at its limit', () => {
  it('reads the past as before, and lets its operator compact', async () => {
    const plan = new SmallPlan(release, seededPrng(1), 1, { EDGETCD_RECLAIM_SPACE: 'none' });
    const { etcd, site, keys } = plan;
    await plan.fill('k:');
    const { revision } = await site.hurry(etcd.delete().prefix('k:'));
    site.deploy(release);
    const past = await plan.persist(() =>
      etcd
        .getAll()
        .prefix('k:')
        .revision(revision - 1)
        .keys(),
    );
    expect(past).toEqual(keys.toSorted());
    const { hash } = await site.hurry(
      etcd.call('/v3/maintenance/hashkv', { revision: revision - 1 }),
    );
    expect((await plan.rescued()).hashKv(revision - 1).hash).toBe(hash);
    await site.hurry(etcd.maintenance.compact(revision, { physical: true }));
    const [alarm] = (await site.hurry(etcd.call('/v3/maintenance/alarm', {}))).alarms;
    await site.hurry(etcd.call('/v3/maintenance/alarm', { ...alarm, action: 'DEACTIVATE' }));
    expect((await site.hurry(etcd.put('again', ''))).revision).toBe(revision + 1);
  });

  it.each([
    [false, 1],
    [true, 4],
  ])('finishes a deletion at a limit that no plan has; at the commit: %s', async (is, failures) => {
    const quota = { ETCD_QUOTA_BACKEND_BYTES: '450000' };
    const plan = new SmallPlan(release, seededPrng(2), 1, quota, { ...LOCAL, isAtCommit: is });
    await plan.fill('k:');
    for (const database of plan.databases) database.bytesMax = database.databaseSize + 60_000;
    await plan.persist(() => plan.etcd.delete().prefix('k:'));
    expect([await plan.count('k:'), plan.failures]).toEqual([0, failures]);
  });

  it('is found also where only named clusters make room', async () => {
    const plan = new SmallPlan(release, seededPrng(1), 1, { EDGETCD_RECLAIM_SPACE: 'named' });
    await plan.fill('k:');
    await plan.persist(() => plan.etcd.delete().prefix('k:'));
    expect([await plan.count('k:'), plan.failures]).toEqual([0, 1]);
  });
});

describe('a follower that is behind', () => {
  /** Its peers have more room. @param keyCount by default as many as fit */
  async function behind(variables = {}, keyCount?: number) {
    const plan = new SmallPlan(release, seededPrng(4), 3, { ...HIGH_QUOTA, ...variables });
    const { etcd, site } = plan;
    await plan.persist(() => etcd.put('other', 'stays'));
    const { members } = await plan.persist(() => etcd.call('/v3/cluster/member/list', {}));
    const { leader } = await plan.persist(() => etcd.maintenance.status());
    const name = members.findLast(({ ID }) => ID !== leader)?.name ?? '';
    const follower = site.object(name);
    for (const database of plan.databases) {
      if (database !== follower.database) database.bytesMax *= 8;
    }
    const client = plan.clientAt(name);
    const count = () => plan.persist(() => client.getAll().prefix('k:').serializable(true).count());
    // The client logs in while the follower still gets the entry of its token.
    await count();
    await plan.fill('k:', undefined, 0, keyCount);
    await site.clock.advance(5_000);
    follower.stop();
    return { plan, follower, count, failures: plan.failures };
  }

  it('learns that a snapshot does not fit, stops trying, and takes a smaller one', async () => {
    const { plan, follower, count } = await behind(SHORT_LOG, 704);
    const { etcd, site, keys } = plan;
    for (const key of keys.slice(0, 100)) {
      await plan.persist(() => etcd.delete().key(key));
      // The leader keeps its log for a follower that it has heard from lately.
      await site.clock.advance(100);
    }
    follower.start();
    // The leader's state may still shrink a little.
    await site.clock.advance(3 * limits.snapshotRefusedMs);
    const exec = vi.spyOn(follower.database, 'exec');
    await site.clock.advance(2 * limits.snapshotRefusedMs);
    const rows = exec.mock.calls.filter(([query]) => query.includes('INTO state_'));
    expect([await count(), rows.length, plan.failures]).toEqual([keys.length, 0, 1]);

    await plan.persist(() => etcd.delete().prefix('k:'));
    const { revision } = await plan.persist(() => etcd.put('k:', ''));
    await plan.persist(() => etcd.maintenance.compact(revision, { physical: true }));
    await site.clock.advance(2 * limits.snapshotRefusedMs);
    expect([await count(), plan.failures]).toEqual([1, 1]);
  });

  it('takes no more entries than fit while it applies a long one', async () => {
    const { plan, follower, count, failures } = await behind();
    const { etcd, site } = plan;
    const { revision } = await plan.persist(() => etcd.delete().prefix('k:'));
    await plan.persist(() => etcd.maintenance.compact(revision, { physical: true }));
    for (let i = 0; i < 100; i++) await plan.persist(() => etcd.put('k:', 'v'.repeat(3_000)));
    // The timing decides how near the follower comes to its limit, so it must leave a margin.
    follower.database.bytesMax -= 25_000;
    follower.start();
    await site.clock.advance(60_000);
    expect([await count(), plan.failures]).toEqual([1, failures]);
  });
});

describe('followers whose databases are larger than that of their leader', () => {
  async function uneven(variables = {}) {
    const plan = new SmallPlan(release, seededPrng(3), 3, {
      ...HIGH_QUOTA,
      ...SHORT_LOG,
      ...variables,
    });
    const { etcd } = plan;
    const { members } = await plan.persist(() => etcd.call('/v3/cluster/member/list', {}));
    await plan.persist(() => etcd.put('other', 'stays'));
    const { leader } = await plan.persist(() => etcd.maintenance.status());
    const name = members.find(({ ID }) => ID === leader)?.name ?? '';
    plan.site.object(name).database.bytesMax *= 2;
    return plan;
  }

  it.each(['all', 'none'])('stop its writes, with EDGETCD_RECLAIM_SPACE=%s', async (scope) => {
    const plan = await uneven({ EDGETCD_RECLAIM_SPACE: scope });
    await plan.fill('k:');
    for (let i = 0; i < 30; i++) {
      const put = plan.persist(() => plan.etcd.put(`k:${i}`, 'v'.repeat(10_000)));
      await expect(put).rejects.toThrow('database space exceeded');
    }
    await plan.persist(() => plan.etcd.delete().prefix('k:'));
    if (scope === 'all') await plan.persist(() => plan.etcd.put('again', ''));
    expect([await plan.count('k:'), plan.failures]).toEqual([0, 2]);
  });

  it('drop history, and let the writes go on', async () => {
    const plan = await uneven();
    for (let i = 0; i < 100; i++) {
      await plan.site.clock.advance(20);
      const puts = Array.from({ length: 32 }, (_, k) =>
        plan.etcd.put(`${k}`).value('v'.repeat(500)),
      );
      await plan.persist(() =>
        plan.etcd
          .txn()
          .then(...puts)
          .commit(),
      );
    }
    await plan.site.clock.advance(5_000);
    const alarms = await plan.persist(() => plan.etcd.maintenance.alarms());
    expect([alarms, plan.failures]).toEqual([[], 2]);
  });
});
