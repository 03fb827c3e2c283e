import { describe, expect, it } from 'vitest';
import { limits } from '../../src/shared/config.ts';
import { allowErrors } from '../support/error_logs.ts';
import { operatorOf, save } from '../support/testing/backups.ts';
import { ScaledPlan } from '../support/testing/scaled_plan.ts';
import { releaseOf } from '../support/testing/site.ts';

/**
 * A restore counts from the highest revision in any member's log, and a member that cannot tell
 * does not prevent it. The tests raise the revision by 1, which hides no write that is not counted.
 */

const release = await releaseOf();
const BY_ONE = ['--bump-revision', '1'];

function open(members: number): ScaledPlan {
  const sizes = { databaseBytes: limits.freePlanBytes, quotaBytes: limits.freePlanPeersQuotaBytes };
  return new ScaledPlan(release, { ...sizes, scale: 1 / 100, members });
}

async function put({ site, etcd }: ScaledPlan, value: string): Promise<number> {
  return (await site.hurry(etcd.put('key', value))).revision;
}

/** @returns a backup, and the revision of the last of some writes after it */
async function saveAndGoOn(plan: ScaledPlan) {
  await put(plan, 'saved');
  const backup = await save(plan.site);
  for (let i = 0; i < 20; i++) await put(plan, 'unsaved');
  return { backup, seen: await put(plan, 'unsaved') };
}

async function expectRestored(plan: ScaledPlan, members: number, seen: number): Promise<void> {
  for (let i = 1; i <= members; i++) {
    expect(await plan.at(`m${i}`, 'kv/range?utf8=true', { key_utf8: 'key' })).toMatchObject({
      header: { revision: `${seen + 1}` },
      kvs: [{ value_utf8: 'saved' }],
    });
  }
}

it.each([
  [1, 'm1 has stopped, and keeps its data until it has the backup\nm1 has the backup\n'],
  [3, 'm3 have stopped, and keep their data until all have the backup\nm1, m2, m3 have the backup'],
])('counts the writes that are only in the logs of %i members', async (members, progress) => {
  await using plan = open(members);
  const { backup, seen } = await saveAndGoOn(plan);
  for (const { revision } of await plan.site.hurry(operatorOf(plan.site).members()))
    expect(revision).toBeLessThan(seen);
  const { text } = await plan.restore(backup, ...BY_ONE);
  expect(text).toContain(progress);
  expect(text).toMatch(/rises by 1 above the highest one .* earlier restore .* --bump-revision/);
  await expectRestored(plan, members, seen);
});

it.each([1, 3])('works at %i members whose quota is full', async (members) => {
  await using plan = open(members);
  const { backup } = await saveAndGoOn(plan);
  await expect(plan.fill(1.1, (count) => [`k/${count}`, 20_000])).rejects.toThrow(/space exceeded/);
  const { header } = await plan.site.hurry(plan.etcd.maintenance.status());
  expect(await plan.restore(backup, ...BY_ONE)).toMatchObject({ code: 0 });
  await expectRestored(plan, members, Number(header?.revision));
  await put(plan, 'has room again');
});

describe('with a damaged member', () => {
  const LOG = { table: /^log_/, key: 'first', value: 'body' };
  const META = { table: /^state_meta/, key: 'k', value: 'v' };
  const KEYS = { ...META, table: /^state_kv/ };

  /** Cuts one row of the last member short, and ends its instance. */
  async function damage({ site }: ScaledPlan, members: number, rows: typeof LOG, at: number) {
    allowErrors(/damaged|cut short|the instance of this member has ended/);
    await site.clock.advance(1_000);
    const object = site.object(`m${members}`);
    const { database } = object;
    const { key, value } = rows;
    const table = database.tableNames().find((name) => rows.table.test(name));
    const keys = [...database.exec(`SELECT ${key} FROM ${table} ORDER BY ${key}`).raw()].flat();
    const cut = `UPDATE ${table} SET ${value} = substr(${value}, 1, 2) WHERE ${key} = ?`;
    database.exec(cut, keys.at(at) ?? null);
    object.end();
  }

  it.each([
    ['its log', LOG, -5],
    ['its state', META, -1],
  ])('counts from the others, if it cannot read %s', async (_, rows, at) => {
    await using plan = open(3);
    const { backup, seen } = await saveAndGoOn(plan);
    await damage(plan, 3, rows, at);
    const { code, text } = await plan.restore(backup, ...BY_ONE);
    expect(code, text).toBe(0);
    expect(text).toContain('m3 cannot tell its last revision');
    await expectRestored(plan, 3, seen);
  });

  it('counts from the others, if a read has stopped it for good', async () => {
    await using plan = open(3);
    // A restore brings the key from the log into a row.
    const { backup } = await saveAndGoOn(plan);
    await plan.restore(backup);
    await damage(plan, 3, KEYS, 0);
    const seen = await put(plan, 'unsaved');
    await plan.site.clock.advance(10_000);
    const { message } = await plan.at('m3', 'kv/range', { key_utf8: 'key' });
    expect(message).toContain('database is damaged');
    const { code, text } = await plan.restore(backup, ...BY_ONE);
    expect(code, text).toBe(0);
    await expectRestored(plan, 3, seen);
  });

  it('counts as far as it can read, if it is alone', async () => {
    await using plan = open(1);
    const { backup, seen } = await saveAndGoOn(plan);
    await damage(plan, 1, LOG, -5);
    const { text } = await plan.restore(backup, ...BY_ONE);
    const known = Number(/m1 cannot tell its last revision, which is (\d+) or a/.exec(text)?.[1]);
    expect(known, text).toBeLessThan(seen);
    await expectRestored(plan, 1, known);
  });

  it('stops nobody and names the way out, if it cannot open its database', async () => {
    await using plan = open(3);
    const { backup, seen } = await saveAndGoOn(plan);
    const { members } = await plan.site.hurry(plan.etcd.call('/v3/cluster/member/list', {}));
    await damage(plan, 3, LOG, -1);
    const { code, text } = await plan.restore(backup, ...BY_ONE);
    expect([code, text.includes('stopped')]).toEqual([1, false]);
    expect(text).toMatch(/m3 is not available: log row \d+ is cut short.* remove it first/);
    await plan.site.clock.advance(10_000);
    const ID = `${members.find(({ name }) => name === 'm3')?.ID}`;
    expect(await plan.at('m1', 'cluster/member/remove', { ID })).toHaveProperty('members');
    expect(await plan.restore(backup, ...BY_ONE)).toMatchObject({ code: 0 });
    await expectRestored(plan, 2, seen);
  });
});
