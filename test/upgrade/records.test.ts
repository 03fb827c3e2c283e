import { describe, expect, it } from 'vitest';
import { MetaTable } from '../../src/server/storage/meta_table.ts';
import { Sql } from '../../src/server/storage/sql.ts';
import { FEATURE_LEVEL } from '../../src/shared/config/features.ts';
import { restore, save } from '../support/testing/backups.ts';
import { releaseOf, Site } from '../support/testing/site.ts';
import { withPrevious } from './release.ts';

/** The last release that reads term, vote and epoch only from their rows. */
const EARLIER = '32497df';
const [current, earlier] = await Promise.all([releaseOf(), withPrevious(releaseOf, EARLIER)]);
const EVICTED_MS = 30_000;
const DELAY_MS = 73 * 3_600_000;

/** A deployment whose every write finds new instances. */
function counting(site: Site, members: number) {
  const etcd = site.client();
  let [count, term] = [0, 0];
  /** A command with an epoch that has fallen would be dropped as a repeat. */
  async function coldWrites(): Promise<void> {
    for (const _ of [1, 2, 3]) {
      await site.clock.advance(EVICTED_MS);
      const { header, value } = await site.hurry(
        etcd.call('/v3/kv/increment', { key: Uint8Array.of(97), by: 1n }),
      );
      expect(value).toBe(BigInt(++count));
      expect(header?.raftTerm).toBeGreaterThanOrEqual(term + Number(members === 1));
      term = header?.raftTerm ?? 0;
    }
  }
  return { etcd, coldWrites };
}

describe.each([1, 3])('the cold writes of %i members', (members) => {
  it('go on through an upgrade, a rollback, a second upgrade and a downgrade', async () => {
    await using site = new Site(earlier, members);
    const { etcd, coldWrites } = counting(site, members);
    for (const release of [earlier, current, earlier, current]) {
      site.deploy(release);
      await coldWrites();
    }
    await site.clock.advance(DELAY_MS);
    await coldWrites();
    expect(await site.level()).toBe(FEATURE_LEVEL);
    await site.hurry(etcd.maintenance.downgrade('ENABLE', '3.4'));
    await site.clock.advance(members === 1 ? 0 : 1_000);
    for (const release of [earlier, current]) {
      site.deploy(release);
      await coldWrites();
    }
  });

  it('leave an epoch that a restore keeps', async () => {
    await using site = new Site(current, members);
    await counting(site, members).coldWrites();
    await restore(site, await save(site));
    const sql = new Sql(site.object('m1').database);
    expect(new MetaTable(sql).number('epoch')).toBeGreaterThan(3);
  });
});
