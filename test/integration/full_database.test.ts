import { describe, expect, it } from 'vitest';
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
