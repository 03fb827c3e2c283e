import { describe, expect, it } from 'vitest';
import type { receiveBackup } from '../../src/server/state/restore.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { allowErrors } from '../support/error_logs.ts';
import { storedRows, storedSnapshot } from '../support/state/stored.ts';
import { releaseOf } from '../support/testing/site.ts';
import { SMALL_PLAN, SmallPlan } from '../support/testing/small_plan.ts';
import { importPrevious, withPrevious } from './release.ts';

/** The last release in which a deletion needs room. */
const EARLIER = '9c83a93';
const earlier = await withPrevious(
  (checkout) => releaseOf(checkout, undefined, SMALL_PLAN),
  EARLIER,
);
const earlierState = await importPrevious<{ readonly receiveBackup: typeof receiveBackup }>(
  "export { receiveBackup } from './src/server/state/restore.ts';",
  EARLIER,
);
/** At the feature level of that release, without which no rollback is possible. */
const current = await releaseOf(undefined, 6);

async function stopped(members: number): Promise<SmallPlan> {
  const shortLog = { ETCD_SNAPSHOT_COUNT: '5', ETCD_SNAPSHOT_CATCHUP_ENTRIES: '5' };
  const plan = new SmallPlan(earlier, seededPrng(1), members, shortLog);
  const { etcd, site } = plan;
  await plan.fill('k:');
  const before = plan.databases.map(({ failures }) => failures);
  etcd.delete().prefix('k:').then(String, String);
  const hasStopped = () =>
    plan.databases.filter(({ failures }, i) => failures > (before[i] ?? 0) + 1).length >
    members / 2;
  for (let ms = 0; !hasStopped(); ms += 10) {
    expect(ms).toBeLessThan(120_000);
    await site.clock.advance(10);
  }
  // Failed starts take the last bytes in the end.
  for (const database of plan.databases) database.bytesMax = database.databaseSize;
  return plan;
}

describe('a cluster that a deletion has stopped at the limit of its database', () => {
  it.each([1, 3])('heals with %i members, and can be rolled back afterwards', async (members) => {
    const plan = await stopped(members);
    const { etcd, site, failures } = plan;
    site.deploy(current);
    expect(await plan.count('k:')).toBe(0);
    await plan.persist(() => etcd.put('again', ''));
    await site.clock.advance(30_000);
    site.deploy(earlier);
    expect([await plan.persist(() => etcd.get('other')), plan.failures]).toEqual([
      'stays',
      failures,
    ]);
  });

  it('gives its operator the other keys without running', async () => {
    const plan = await stopped(1);
    plan.site.deploy(current, { EDGETCD_RESTORE: 'true' });
    expect((await plan.rescued()).keyCount).toBe(1);
  });
});

describe('after a deletion in a full database, the earlier release', () => {
  const refusal = /a later release .*\(schema version 5/;

  it('refuses the rows without harm, until they are compacted', async () => {
    allowErrors(/written by a later release/);
    const plan = new SmallPlan(current, seededPrng(1), 1, { EDGETCD_RECLAIM_SPACE: 'none' });
    const { etcd, site } = plan;
    await plan.fill('k:');
    const { revision } = await site.hurry(etcd.delete().prefix('k:'));
    site.deploy(earlier);
    const get = site.binding.fetch('http://etcd/v3/kv/range', {
      method: 'POST',
      body: '{"key":"YQ=="}',
    });
    expect(await (await site.hurry(get)).text()).toMatch(refusal);
    site.deploy(current);
    const past = etcd
      .getAll()
      .prefix('k:')
      .revision(revision - 1);
    expect(await site.hurry(past.count())).toBe(plan.keys.length);
    await site.hurry(etcd.maintenance.compact(revision, { physical: true }));
    site.deploy(earlier);
    expect(await plan.persist(() => etcd.get('other'))).toBe('stays');
  });

  it('refuses a snapshot, and keeps its own rows', () => {
    const store = storedRows(3);
    const receiver = earlierState.receiveBackup(store);
    expect(() => {
      for (const chunk of storedSnapshot(5)) receiver.write(chunk);
    }).toThrow(refusal);
    expect(store.image()).toEqual(storedRows(3).image());
  });
});
