import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { limits } from '../../src/shared/config.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { Database } from '../../src/testing/sql/database.ts';
import { runHere } from '../support/cli/run.ts';
import { allowErrors } from '../support/error_logs.ts';
import { sped } from '../support/testing/backups.ts';
import { releaseOf, Site } from '../support/testing/site.ts';
import { SmallPlan } from '../support/testing/small_plan.ts';

const release = await releaseOf();
const HIGH_QUOTA = { ETCD_QUOTA_BACKEND_BYTES: '2000000000' };

describe('faults during a probe', () => {
  it.each([3, 12, 30])('cost no history and no write, if %i rows fail in a row', async (count) => {
    const plan = new SmallPlan(release, seededPrng(1), 1);
    const { etcd, site } = plan;
    const { database } = site.object('m1');
    database.bytesMax *= 100;
    const { revision } = await plan.persist(() => etcd.put('config', 'old'));
    await plan.persist(() => etcd.put('config', 'new'));
    await plan.fill('k:', undefined, 0, 100);
    let faults = count;
    const exec = database.exec.bind(database);
    database.exec = (query, ...bindings) => {
      const isProbe =
        query.includes('INTO log_reserve') && database.table('meta').get('probeFailures');
      if (isProbe && faults-- > 0) throw new Error('out of memory');
      return exec(query, ...bindings);
    };
    // As a reset in the middle of a probe leaves it.
    exec('INSERT OR REPLACE INTO meta VALUES (?, ?)', 'probeFailures', 1_001);
    site.deploy(release);
    // Requests keep the instance in memory, so no eviction ends the limit.
    const put = (i: number) => etcd.put(`files/${i}`, 'v'.repeat(10_000));
    await sped(site, Promise.all(Array.from({ length: 3 }, (_, i) => put(i))));
    for (let i = 3; i < 30; i++) await site.hurry(put(i));
    expect(faults).toBeLessThanOrEqual(0);
    expect(await site.hurry(etcd.get('config').revision(revision).string())).toBe('old');
    expect(await site.hurry(etcd.maintenance.alarms())).toEqual([]);
  });
});

it.each([{}, HIGH_QUOTA])('a recorded limit ends once it is false, with %o', async (variables) => {
  const plan = new SmallPlan(release, seededPrng(1), 1, variables);
  const { etcd, site } = plan;
  const { database } = site.object('m1');
  await plan.fill('k:');
  const put = () => plan.persist(() => etcd.put('more', 'v'.repeat(50_000)));
  await site.clock.advance(limits.recordedLimitMs);
  await expect(put()).rejects.toThrow('Free plan');
  database.bytesMax *= 10;
  await expect(put()).rejects.toThrow('Free plan');
  await site.clock.advance(limits.recordedLimitMs);
  await put();
  expect(await site.hurry(etcd.maintenance.alarms())).toEqual([]);
});

describe('an account in which no database may grow', () => {
  const WORDS = 'Exceeded allowed bytes stored in Durable Objects free tier';

  it.each([1, 3])('fails /health and doctor until it has room, with %i members', async (size) => {
    allowErrors(new RegExp(WORDS), /the instance of this member has ended/);
    await using site = new Site(release, size);
    const etcd = site.client({ timeoutMs: 3_000 });
    const health = (query = '') =>
      site.hurry(site.binding.fetch(`http://etcd/health${query}`).then((it) => it.text()));
    await site.hurry(site.client().put('k', 'v'));
    await site.clock.advance(5_000);
    expect(await health()).toContain('"true"');
    expect(site.reached.join()).not.toContain('probes');

    const { exec } = Database.prototype;
    const limited = vi.spyOn(Database.prototype, 'exec');
    onTestFinished(() => limited.mockRestore());
    limited.mockImplementation(function (this: Database, query, ...bindings) {
      const isLarge = bindings.some((it) => typeof it === 'object' && it && it.byteLength > 4_096);
      if (query.startsWith('INSERT') && isLarge) throw new Error(WORDS);
      return exec.call(this, query, ...bindings);
    });
    await expect(site.hurry(etcd.put('k', 'v'.repeat(10_000)))).rejects.toThrow();
    expect(await health()).toMatch(new RegExp(`"false".*${WORDS}`));
    const doctor = await sped(site, runHere(['doctor', '--endpoints', await site.url()]));
    expect(doctor).toMatchObject({ code: 1, output: expect.stringContaining(WORDS) });

    limited.mockRestore();
    await site.clock.advance(5_000);
    expect(await health()).toContain('"true"');
  });
});
