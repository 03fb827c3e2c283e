import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { newcomerUrl } from '../../src/shared/api/placement/move_plan.ts';
import { nameInUrl } from '../../src/shared/api/placement/peer_url.ts';
import { defaults, limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { cases } from '../support/cases.ts';
import { allowErrors } from '../support/error_logs.ts';
import { AwakeTime } from '../support/testing/awake_time.ts';
import { type Backup, save } from '../support/testing/backups.ts';
import { type Plan, ScaledPlan } from '../support/testing/scaled_plan.ts';
import { releaseOf } from '../support/testing/site.ts';

const release = await releaseOf();
/** For each plan. */
const SEEDS = Number(process.env['ROOM_SEEDS'] ?? cases(5));
const FIRST_SEED = Number(process.env['ROOM_FIRST_SEED'] ?? 0);
const MINUTE_MS = 60_000;

const FREE = { databaseBytes: limits.freePlanBytes, scale: 1 / 100 };
const PAID = { databaseBytes: limits.paidPlanBytes };
const FREE_ALONE = { ...FREE, quotaBytes: limits.freePlanQuotaBytes };
const LARGEST = { ...PAID, quotaBytes: limits.stateBytesMax, scale: 1 / 1_000 };

/** Each quota that the manual names, and whether a member has room for two such states. */
const PLANS: Record<string, readonly [Plan, boolean]> = {
  'the Free plan': [{ ...FREE, quotaBytes: limits.freePlanPeersQuotaBytes }, true],
  'the Free plan with one member': [FREE_ALONE, false],
  'the default quota': [{ ...PAID, quotaBytes: defaults.quotaBackendBytes, scale: 1 / 400 }, true],
  'the largest quota': [LARGEST, false],
};

const ofSize = (bytes: number) => (count: number) => [`k/${1e6 + count}`, bytes] as const;

/** Up to three sizes between 100 bytes and 100 kB, in order or not, with or without history. */
function drawKeys(prng: Prng) {
  const draw = () => Math.floor(100 * (prng.next() < 0.5 ? 30 : 1_000) ** prng.next());
  const sizes = Array.from({ length: intBetween(prng, 1, 3) }, draw);
  const names = [null, 300, 1e9][intBetween(prng, 0, 2)];
  return (count: number) => {
    const key = `k/${names ? intBetween(prng, 0, names) : 1e6 + count}`;
    return [key, sizes[count % sizes.length] ?? 0] as const;
  };
}

async function hashAt(plan: ScaledPlan, name: string): Promise<unknown> {
  const { hash, message } = await plan.at<Record<string, unknown>>(name, 'maintenance/hashkv');
  return hash ?? message;
}

async function urlsOf({ site, etcd }: ScaledPlan): Promise<string[]> {
  const { members } = await site.hurry(etcd.call('/v3/cluster/member/list', {}));
  return members.flatMap(({ peerURLs }) => peerURLs);
}

async function add(plan: ScaledPlan, url: string, isLearner: boolean, share = 1): Promise<void> {
  plan.prepare(nameInUrl(url), share);
  await plan.site.hurry(plan.etcd.call('/v3/cluster/member/add', { peerURLs: [url], isLearner }));
  await plan.site.clock.advance(30_000);
}

describe.each(Object.entries(PLANS))('a nearly full quota: %s', (name, [options, fitsTwice]) => {
  const first = FIRST_SEED + 1_000 * Object.keys(PLANS).indexOf(name);
  const seeds = Array.from({ length: SEEDS }, (_, i) => first + i);

  it.each(seeds)('is restored, copied to a member, and moved: seed %i', async (seed) => {
    allowErrors(/permanently removed|SQLITE_FULL|the instance of this member has ended/);
    let backup: Backup;
    let hash: unknown;
    const copyAndMove = async (plan: ScaledPlan) => {
      expect(await hashAt(plan, 'm1')).toBe(hash);
      await add(plan, 'do://m2', false);
      expect(await hashAt(plan, 'm2')).toBe(hash);
      const members = (await urlsOf(plan)).map((url) => ({ url, isLearner: false }));
      const url = newcomerUrl(members, 'weur', ['m1']);
      await add(plan, url, true);
      expect(await hashAt(plan, nameInUrl(url))).toBe(hash);
      expect((await urlsOf(plan)).map(nameInUrl).sort()).toEqual(['m2', nameInUrl(url)]);
    };
    {
      await using plan = new ScaledPlan(release, options);
      await plan.fill(0.95, drawKeys(seededPrng(seed)));
      [backup, hash] = [await save(plan.site), await hashAt(plan, 'm1')];
      expect(hash).toBeTypeOf('number');
      const { code, text } = await plan.restore(backup);
      expect(code, text).toBe(fitsTwice ? 0 : 1);
      if (fitsTwice) return await copyAndMove(plan);
      expect(text).toContain('restore into an empty deployment');
      expect(await hashAt(plan, 'm1')).toBe(hash);
    }
    await using empty = new ScaledPlan(release, options);
    expect(await empty.restore(backup)).toMatchObject({ code: 0 });
    await copyAndMove(empty);
  });
});

describe('a backup that does not fit beside the data', () => {
  it('is refused before a member stops, and fits once the keys are deleted', async () => {
    await using plan = new ScaledPlan(release, LARGEST);
    const { site, etcd } = plan;
    await plan.fill(0.6, ofSize(20_000));
    const [backup, hash] = [await save(site), await hashAt(plan, 'm1')];
    for (const flags of [['--dry-run'], []]) {
      const { code, text } = await plan.restore(backup, ...flags);
      expect(text).toMatch(/the backup needs [\d,]+ bytes, and m1 has room for .* delete keys/);
      expect([code, text.includes('stopped')]).toEqual([1, false]);
    }
    const { revision } = await site.hurry(etcd.delete().prefix('k/'));
    await site.hurry(etcd.maintenance.compact(revision, { physical: true }));
    expect(await plan.restore(backup)).toMatchObject({ code: 0 });
    expect(await hashAt(plan, 'm1')).toBe(hash);
  });

  it('on the Free plan gets a warning, and a refusal once the member knows its plan', async () => {
    allowErrors(/SQLITE_FULL|the instance of this member has ended/);
    await using plan = new ScaledPlan(release, FREE_ALONE);
    await plan.fill(0.95, ofSize(1_000));
    const backup = await save(plan.site);
    const { text } = await plan.restore(backup, '--dry-run');
    expect(text).toContain('on the Free plan, m1 has no room');
    expect((await plan.restore(backup)).text).toMatch(/m1 has room for .* continue with the data/);
    expect((await plan.restore(backup)).text).not.toContain('stopped');
  });
});

describe('a member without room for a snapshot', () => {
  const THREE = { ...LARGEST, members: 3, variables: { ETCD_LOG_LEVEL: 'info' } };
  const SHORT_LOG = { ETCD_SNAPSHOT_COUNT: '10', ETCD_SNAPSHOT_CATCHUP_ENTRIES: '10' };

  /** @returns a follower whose own state is too large */
  async function leaveBehind(plan: ScaledPlan): Promise<string> {
    const { site, etcd } = plan;
    await site.hurry(etcd.lease(30, { keepalive: false }).grant());
    await plan.fill(0.6, ofSize(20_000));
    const { leader } = await site.hurry(etcd.maintenance.status());
    const { members } = await site.hurry(etcd.call('/v3/cluster/member/list', {}));
    const { ID, name, peerURLs } = must(
      members.find((it) => it.ID !== leader),
      'a follower',
    );
    // A change of members flushes the state. Otherwise chance decides whether each start applies
    // the last puts again, whose rows would look like those of a snapshot.
    await site.hurry(etcd.call('/v3/cluster/member/update', { ID, peerURLs }));
    await site.clock.advance(1_000);
    site.object(name).stop();
    await site.hurry(etcd.put('other', ''));
    // The leader keeps its log for a follower that it has heard from lately.
    await site.clock.advance(15_000);
    for (let i = 0; i < 40; i++) await site.hurry(etcd.put('other', 'v'.repeat(i ? 1 : 300_000)));
    await plan.fill(0.7, ofSize(20_001));
    site.object(name).start();
    await site.clock.advance(MINUTE_MS);
    return name;
  }

  /** @returns a new member on the Free plan, beside a leader on the paid one */
  async function addSmall(plan: ScaledPlan): Promise<string> {
    await plan.fill(0.2, ofSize(20_000));
    await add(plan, 'do://m4', true, limits.freePlanBytes / limits.paidPlanBytes);
    return 'm4';
  }

  it.each([leaveBehind, addSmall])('shows, lets all sleep, and catches up: %#', async (setUp) => {
    allowErrors(/SQLITE_FULL|the instance of this member has ended/);
    const warnings = vi.spyOn(console, 'warn').mockImplementation(() => {});
    onTestFinished(() => warnings.mockRestore());
    const variables = { ...THREE.variables, ...SHORT_LOG };
    await using plan = new ScaledPlan(release, { ...THREE, variables });
    const { site, etcd } = plan;
    const name = await setUp(plan);
    expect(warnings.mock.calls.join()).toMatch(/refuses a snapshot of \d+ bytes: .* no room/);

    const exec = vi.spyOn(site.object(name).database, 'exec');
    using awake = new AwakeTime(() => 'any');
    for (const round of [1, 2]) {
      // Each call may begin at that member, and each wake offers it the state.
      await site.hurry(site.client().put('round', `${round}`));
      await site.clock.advance(10_000);
      const before = awake.ms();
      await site.clock.advance(5 * MINUTE_MS);
      expect(awake.ms() - before).toBeLessThan(1_000);
    }
    expect(exec.mock.calls.filter(([query]) => query.includes('INTO state_value'))).toEqual([]);
    expect((await plan.at(name, 'kv/put', { key_utf8: 'k' })).message).toContain('no room');
    const metric = `edgetcd_snapshot_refused{member="${name}"}`;
    expect(await site.hurry(etcd.maintenance.metrics())).toContain(`${metric} 1`);
    expect(await plan.type('doctor')).toEqual({
      code: 1,
      text: expect.stringContaining(`${name} stays behind without room`),
    });

    const { revision } = await site.hurry(etcd.delete().prefix('k/'));
    await site.hurry(etcd.maintenance.compact(revision));
    await site.clock.advance(10_000);
    expect(await site.hurry(etcd.maintenance.metrics())).toContain(`${metric} 0`);
    expect(
      await plan.at(name, 'kv/range', { key_utf8: 'round', serializable: true }),
    ).toMatchObject({
      header: { revision: `${revision}` },
      count: '1',
    });
  });
});
