import { describe, expect, it } from 'vitest';
import { FEATURE_LEVEL, levelBefore } from '../../src/shared/config/features.ts';
import { fakeBucket, withDigests } from '../support/testing/bucket.ts';
import { releaseOf, Site } from '../support/testing/site.ts';

const HOUR_MS = 3_600_000;
const EARLIER = levelBefore(FEATURE_LEVEL);
const release = withDigests(await releaseOf());
const previous = await releaseOf(undefined, EARLIER);

describe.each([1, 3])('a sleeping cluster of %i', (members) => {
  it('applies a new root password for the first call of a limited app', async () => {
    await using site = new Site(release, members, {
      ALLOW_NONE_AUTHENTICATION: '',
      EDGETCD_CLUSTERS: 'off',
    });
    const { auth } = site.client({ binding: site.roleBinding('root') });
    await site.hurry(auth.role('app').create());
    await site.hurry(auth.role('app').grant('Readwrite', { prefix: 'app/' }));
    await site.hurry(auth.user('app').create('unused'));
    await site.hurry(auth.user('app').addRole('app'));
    await site.clock.advance(HOUR_MS);
    site.deploy(release, { ETCD_ROOT_PASSWORD: 'the-password-of-root' });
    const app = site.client({ binding: site.roleBinding('app') });
    expect(await site.hurry(app.put('app/a', '1'))).toMatchObject({ revision: 2 });
  });

  it('follows a new bucket and interval after a request that needs no leader', async () => {
    await using site = new Site(release, members);
    const { bucket, names } = fakeBucket();
    const etcd = site.client();
    const changes = [{ BACKUPS: bucket as never }, { EDGETCD_BACKUP_INTERVAL: '1h' }];
    for (const [i, variables] of changes.entries()) {
      await site.hurry(etcd.put('a', '1'));
      await site.clock.advance(HOUR_MS);
      expect(names.size).toBe(i);
      site.deploy(release, variables);
      await site.hurry(etcd.get('a').serializable());
      await site.clock.advance(HOUR_MS);
      expect(names.size).toBe(i + 1);
    }
  });

  it('follows a shorter delay of features after such a request', async () => {
    await using site = new Site(release, members, { EDGETCD_FEATURE_DELAY: '72h' });
    await site.hurry(site.client().put('a', '1'));
    await site.clock.advance(HOUR_MS);
    site.deploy(release, { EDGETCD_FEATURE_DELAY: '2h' });
    await site.hurry(site.client().get('a').serializable());
    await site.clock.advance(3 * HOUR_MS);
    expect(await site.level()).toBe(FEATURE_LEVEL);
  });
});

describe.each([
  ['named cluster', undefined, 'acme'],
  ['request to the default cluster', 'acme', undefined],
])('the first %s after an upgrade', (_, old, added) => {
  it.each([
    [24, EARLIER],
    [80, FEATURE_LEVEL],
  ])('of %i hours ago begins at level %i', async (hours, level) => {
    await using site = new Site(previous, 3);
    const put = (cluster?: string) =>
      site.hurry(site.client(cluster ? { cluster } : {}).put('a', '1'));
    await put(old);
    await site.clock.advance(HOUR_MS);
    site.deploy(release);
    await put(old && 'another');
    await site.clock.advance(hours * HOUR_MS);
    await put(added);
    await site.clock.advance(HOUR_MS);
    expect(await site.level(added)).toBe(level);
    if (level === EARLIER) site.deploy(previous);
    expect(await put(added)).toMatchObject({ revision: 3 });
  });
});

it('a new deployment whose first requests come together has all features', async () => {
  await using site = new Site(release);
  const levels = await Promise.all([
    site.level(),
    site.hurry(site.client({ cluster: 'a' }).put('a', '1')).then(() => site.level('a')),
  ]);
  expect(levels).toEqual([FEATURE_LEVEL, FEATURE_LEVEL]);
});
