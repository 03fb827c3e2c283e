import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Collection, collection, records } from '../../src/client/records/index.ts';
import { INDEXES_MAX } from '../../src/shared/config/records.ts';
import { read } from '../manual/markdown.ts';
import { ALL_CASES } from '../support/cases.ts';
import { runHere } from '../support/cli/run.ts';
import { reindexAll } from '../support/client/records.ts';
import {
  ANN,
  bare,
  idsOf,
  release,
  rigged,
  taken,
  times,
  type User,
  users,
  visit,
} from '../support/client/records_rig.ts';
import { Site } from '../support/testing/site.ts';

describe('the keys', () => {
  it(
    'have the stored format, which no release may change',
    rigged(async ({ etcd, db }) => {
      const stored: Record<string, string> = JSON.parse(
        read('test/support/client/records_layout.json'),
      );
      const towns = collection<{ name: string; big: boolean; height: number; since?: Date }>(
        'towns',
      )
        .unique('name', (town) => town.name)
        .index('place', (town) => [town.big, town.height])
        .index('since', (town) => town.since);
      for (const [key, value] of Object.entries(stored)) await etcd.put(key, value);
      const copy = etcd.namespace('copy/');
      for (const { id, value } of (await db.list(towns, { index: 'place' })).records) {
        expect(await db.find(towns, 'name', value.name)).toEqual({ id, value });
        await records(copy).create(towns, id, {
          ...value,
          ...(value.since && { since: new Date(value.since) }),
        });
      }
      expect(await copy.getAll()).toEqual(stored);
    }),
  );

  it(
    'sort text by code points',
    rigged(async ({ db }) => {
      const towns = [
        'Baden',
        'Baden-Baden',
        'Frankfurt',
        'Frankfurt am Main',
        'Mainz',
        'München',
        'Überlingen',
      ];
      for (const [i, town] of towns.entries()) await db.create(users, `${9 - i}`, { town });
      const page = await db.list(users, { index: 'town' });
      expect(page.records.map(({ value }) => value.town)).toEqual(towns);
    }),
  );

  it('return together after an undo or a restore of their prefix', async () => {
    await using site = new Site(release);
    const db = records(site.client());
    await times(3, (i) => db.create(users, `${i}`, { town: 'Mainz' }));
    for (const command of ['undo 5..7', 'restore --rev 4']) {
      await times(3, (i) => db.delete(users, `${i}`));
      const line = `${command} --prefix users/ --endpoints ${await site.url()}`;
      expect(await runHere(line.split(' '))).toMatchObject({ code: 0 });
      expect(idsOf(await db.list(users, { index: 'town' }))).toEqual(['0', '1', '2']);
    }
  });

  it(
    'need only a permission for their prefix',
    rigged(async ({ etcd, client }) => {
      for (const name of ['root', 'app']) {
        await etcd.call('/v3/auth/role/add', { name });
        await etcd.call('/v3/auth/user/add', { name, password: name });
        await etcd.call('/v3/auth/user/grant', { user: name, role: name });
      }
      const perm = {
        permType: 'READWRITE',
        key: Buffer.from('users/'),
        rangeEnd: Buffer.from('users0'),
      } as const;
      await etcd.call('/v3/auth/role/grant', { name: 'app', perm });
      await etcd.call('/v3/auth/enable', {});
      const db = records(client({ auth: { username: 'app', password: 'app' } }));
      await db.create(bare, 'a', ANN);
      await reindexAll(db, users);
      expect(idsOf(await db.list(users, { index: 'town' }))).toEqual(['a']);
      expect(idsOf(await db.list(users, { gt: 'b', lt: 'a' }))).toEqual([]);
      await db.transact((tx) =>
        tx.list(users, { gt: 'b', lt: 'a' }).then(() => tx.put(users, 'b', {})),
      );
      expect([await db.count(users), (await db.deleteMany(users, {})).count]).toEqual([2, 2]);
      await expect(db.get(collection('users2'), 'a')).rejects.toThrow('permission denied');
    }),
  );

  it(
    'share the deadline of their record',
    rigged(async ({ slow, etcd, db }) => {
      for (const until of [Date.now() + 5_000, undefined, Date.now() + 9_000]) {
        await db.put(users, 'a', { ...ANN, ...(until && { until }) });
        const kvs = await etcd.getAll().withDeadlines().kvs();
        expect(kvs.map((kv) => kv.expiresAt)).toEqual([until, until, until]);
      }
      await slow.sleep(9_000);
      await db.create(users, 'b', { ...ANN, until: Date.now() - 1 });
      expect(await etcd.getAll()).toEqual({});
    }),
  );

  it(
    'of the largest record can be moved and deleted',
    rigged(async ({ etcd, db }) => {
      let wide: Collection<User> = bare;
      for (let i = 0; i < INDEXES_MAX; i++) wide = wide.unique(`${i}`, (user) => user.email);
      expect(() => wide.index('more', (user) => user.town)).toThrow('32 indexes');
      const id = 'i'.repeat(512);
      for (const char of 'ab')
        await db.put(wide, id, { email: char.repeat(2_030), note: 'n'.repeat(1e6) });
      expect([await db.delete(wide, id), await db.delete(wide, id)]).toEqual([true, false]);
      expect(await etcd.getAll()).toEqual({});
    }),
  );

  it(
    'can be read and deleted in a full store',
    rigged(
      async ({ db }) => {
        const fill = async () => {
          for (let i = 0; i < 99; i++)
            await db.create(users, `${i}`, { email: `${i}`, note: 'n'.repeat(50_000) });
        };
        await expect(fill()).rejects.toThrow('space exceeded');
        expect(await db.find(users, 'email', '0')).toMatchObject({ id: '0' });
        expect(await db.delete(users, '0')).toBe(true);
        expect((await db.deleteMany(users, { index: 'email' })).count).toBeGreaterThan(0);
      },
      { ETCD_QUOTA_BACKEND_BYTES: '500000' },
    ),
  );
});

describe('an index', () => {
  it(
    'ignores the keys that an edit or another definition has made stale',
    rigged(async ({ etcd, db }) => {
      await db.create(users, 'a', ANN);
      expect(
        await db.find(
          bare.unique('email', (user) => user.town),
          'email',
          'ann',
        ),
      ).toBeNull();
      await etcd.put('users/id/a').json({ email: 'other' });
      expect(await db.find(users, 'email', 'ann')).toBeNull();
      await db.create(users, 'b', ANN);
      expect(idsOf(await db.list(users, { index: 'town' }))).toEqual(['b']);
    }),
  );

  it(
    'names an unreadable record, which keeps its email until it is deleted',
    rigged(async ({ etcd, db }) => {
      await db.create(users, 'a', ANN);
      await etcd.put('users/id/a', '{');
      expect((await reindexAll(db, users)).invalid).toEqual(['a']);
      await expect(db.list(users, { index: 'town' })).rejects.toMatchObject({ key: 'users/id/a' });
      await expect(db.create(users, 'b', ANN)).rejects.toMatchObject(taken('email'));
      await db.delete(users, 'a');
      await db.create(users, 'b', ANN);
    }),
  );

  it(
    'is built and removed in small steps, which report duplicates',
    rigged(async ({ etcd, db, callsOf }) => {
      await db.transact((tx) =>
        times(100, (i) => tx.put(bare, `${i}`, { email: `${i % 99}`, town: 'x' })),
      );
      await etcd.put('users/by-hand', 'not ours');
      expect(await callsOf(() => db.reindex(users))).toBe(4);
      expect((await reindexAll(db, users)).duplicates).toEqual([
        { index: 'email', id: '99', owner: '0' },
      ]);
      await db.delete(users, '99');
      expect(await etcd.getAll().count()).toBe(1 + 3 * 99);
      await reindexAll(db, bare);
      expect(await etcd.getAll().count()).toBe(1 + 99);
    }),
  );

  it(
    'is repaired although its records change before each write',
    rigged(async ({ etcd, db, client }) => {
      await db.put(users, 'back', { town: 'z' });
      await db.put(bare, 'back', {});
      for (const id of ['busy', 'moved']) await db.put(bare, id, { town: 'x' });
      const disturbed = client({}, async (body) => {
        if (!body.includes('"compare":[{')) return;
        await db.update(users, 'busy', visit);
        await db.put(users, 'moved', { town: 'y' });
        await db.put(users, 'back', { town: 'z' });
      });
      await reindexAll(records(disturbed), users);
      expect(await etcd.namespace('users/by-town/').getAll().keys()).toEqual([
        '=x !/busy',
        '=y !/moved',
        '=z !/back',
      ]);
    }),
  );

  it(
    'reports a default that differs at each read, until an update stores it',
    rigged(async ({ etcd, db }) => {
      const Post = z.object({ at: z.number().default(() => Date.now()) });
      const posts = collection('posts', Post).index('at', (post) => post.at);
      await etcd.put('posts/id/a').json({ later: 1 });
      expect((await reindexAll(db, posts)).invalid).toEqual(['a']);
      await db.update(posts, 'a', (old) => old);
      expect((await reindexAll(db, posts)).invalid).toEqual([]);
      expect(idsOf(await db.list(posts, { index: 'at' }))).toEqual(['a']);
      expect(await etcd.get('posts/id/a').json()).toMatchObject({ later: 1 });
    }),
  );

  it.runIf(ALL_CASES)(
    'has shorter pages if its records exceed a response',
    rigged(async ({ db }) => {
      for (let i = 0; i < 18; i++)
        await db.create(users, `${i}`, { town: 'x', note: 'n'.repeat(1.5e6) });
      const { records, cursor } = await db.list(users, { index: 'town', limit: 18 });
      expect([records.length, typeof cursor]).toEqual([3, 'string']);
    }),
  );
});
