import { describe, expect, it } from 'vitest';
import { Code, type Etcd } from '../../src/client/index.ts';
import { FEATURE_LEVEL } from '../../src/shared/config/features.ts';
import { type Backup, restore, save, throughEtcdFormat } from '../support/testing/backups.ts';
import { releaseOf, Site } from '../support/testing/site.ts';
import { withPrevious } from './release.ts';

/** Each way in which a cluster begins, with a downgrade, its cancellation and a rollback. */

/** The last release with a lower feature level. */
const [LOWER, LOWER_LEVEL] = ['32497df', 6];
const [current, previous] = await Promise.all([releaseOf(), withPrevious(releaseOf, LOWER)]);
const HOUR_MS = 3_600_000;
const DELAY_MS = 73 * HOUR_MS;
const LEASE_SECONDS = 100 * 3_600;

interface Beginning {
  readonly isUpgrade?: true;
  readonly isInsideDelay?: true;
  /** The named cluster that gets the keys, and the one that has them in the end. */
  readonly clusters?: readonly [string, string];
  begin?(site: Site, others: readonly string[]): Promise<unknown>;
}

/** The checkpoint of the lease in the backup has passed by then. */
async function restoreLater(site: Site, backup: Backup, cluster?: string): Promise<void> {
  await site.clock.advance(LEASE_SECONDS * 1_000 + HOUR_MS);
  await restore(site, backup, cluster);
}

const BEGINNINGS: Record<string, Beginning> = {
  founded: {},
  named: { clusters: ['first', 'first'] },
  copied: {
    clusters: ['first', 'copy'],
    begin: (site) => site.hurry(site.client().clusters.copy('first', 'copy')),
  },
  restored: { begin: async (site) => restoreLater(site, await save(site)) },
  'named and restored': {
    clusters: ['first', 'first'],
    begin: async (site) => restoreLater(site, await save(site, 'first'), 'first'),
  },
  migrated: { begin: async (site) => restoreLater(site, throughEtcdFormat(await save(site))) },
  rescued: {
    async begin(site, others) {
      for (const name of others) site.object(name).stop();
      const backup = await save(site);
      for (const name of others) site.object(name).start();
      await restoreLater(site, backup);
    },
  },
  upgraded: { isUpgrade: true, begin: (site) => site.clock.advance(DELAY_MS) },
  'upgraded just now': { isUpgrade: true, isInsideDelay: true },
};

/** What the previous release offers too. */
async function expectFeatures(site: Site, etcd: Etcd, expiresAt: number): Promise<void> {
  const key = `count/${Date.now()}`;
  for (const _ of [1, 2]) {
    expect(
      (await site.hurry(etcd.increment(key, 1, { idempotencyKey: key, expiresAt }))).value,
    ).toBe(1);
  }
  expect(await site.hurry(etcd.get('login').withDeadlines().kv())).toMatchObject({ expiresAt });
  expect((await site.hurry(etcd.call('/v3/maintenance/alarm', {}))).alarms).toEqual([]);
}

describe.each([1, 3])('with %i members, a cluster that is', (members) => {
  it.for(Object.entries(BEGINNINGS))('%s keeps its features', async ([, way]) => {
    const template = { EDGETCD_CLUSTER_TEMPLATE: JSON.stringify({ members }) };
    await using site = new Site(way.isUpgrade ? previous : current, members, template);
    const [from, name] = way.clusters ?? [];
    const clientOf = (cluster?: string) => site.client(cluster ? { cluster } : {});
    const [source, etcd] = [clientOf(from), clientOf(name)];
    const expiresAt = Date.now() + 1_000 * HOUR_MS;
    const { ID } = await site.hurry(source.call('/v3/lease/grant', { TTL: LEASE_SECONDS }));
    await site.clock.advance(way.isUpgrade ? 10_000 : 0);
    await site.hurry(source.put('held').value('').lease(ID));
    await site.hurry(source.put('login', '', { expiresAt, leaseFallback: false }));
    await site.clock.advance(60_000);
    if (way.isUpgrade) site.deploy(current);
    await site.hurry(source.put('awake', ''));
    await way.begin?.(site, ['m2', 'm3'].slice(0, members - 1));
    const reaches = async (level: number, ms = 10_000) => {
      await site.clock.advance(ms);
      await expectFeatures(site, etcd, expiresAt);
      expect(await site.level(name)).toBe(level);
    };
    const downgrade = (action: 'ENABLE' | 'CANCEL') =>
      site.hurry(etcd.maintenance.downgrade(action, '3.4'));
    const first = way.isInsideDelay ? LOWER_LEVEL : FEATURE_LEVEL;
    await reaches(first, 0);
    expect((await site.hurry(etcd.call('/v3/lease/timetolive', { ID }))).TTL).toBeGreaterThan(
      3_600,
    );
    await downgrade('ENABLE');
    await reaches(LOWER_LEVEL);
    await downgrade('CANCEL');
    await reaches(first);
    await downgrade('ENABLE');
    await reaches(LOWER_LEVEL, DELAY_MS);
    site.deploy(previous);
    await reaches(LOWER_LEVEL);
    await downgrade('CANCEL');
    site.deploy(current);
    await site.hurry(etcd.put('awake', ''));
    await reaches(FEATURE_LEVEL, DELAY_MS);
  });
});

it.each([
  { hours: 48, restarts: 2, waitsAgain: false },
  { hours: 73, restarts: 0, waitsAgain: false },
  { hours: 73, restarts: 2, waitsAgain: true },
])('a downgrade renews the delay only after restarts at the new level: %j', async (way) => {
  await using site = new Site(previous);
  const etcd = site.client();
  const levelAfter = async (hours: number) => {
    await site.hurry(etcd.increment('a'));
    await site.clock.advance(hours * HOUR_MS);
    return site.level();
  };
  await levelAfter(1);
  site.deploy(current);
  await levelAfter(way.hours);
  // An instance at the new level records no delay, and the next one takes that gap for a rollback.
  for (let i = 0; i < way.restarts; i++) {
    site.deploy(current);
    await levelAfter(0);
  }
  await site.hurry(etcd.maintenance.downgrade('ENABLE', '3.4'));
  await site.hurry(etcd.maintenance.downgrade('CANCEL', '3.4'));
  expect(await levelAfter(25)).toBe(way.waitsAgain ? LOWER_LEVEL : FEATURE_LEVEL);
  expect(await levelAfter(48)).toBe(FEATURE_LEVEL);
});

it('a downgrade inside the delay needs all members, and says that a rollback does not', async () => {
  await using site = new Site(current, 3, { EDGETCD_FEATURE_DELAY: '72h' });
  const etcd = site.client();
  await site.hurry(etcd.increment('a'));
  site.object('m3').stop();
  await expect(site.hurry(etcd.maintenance.downgrade('ENABLE', '3.4'))).rejects.toMatchObject({
    code: Code.failedPrecondition,
  });
  expect(await site.level()).toBe(LOWER_LEVEL);
});
