import { describe, expect, it } from 'vitest';
import { collection, type Records, records } from '../../src/client/records/index.ts';
import { ENTRIES_MAX } from '../../src/shared/config/records.ts';
import { allSteps, reindexAll } from '../support/client/records.ts';
import { idsOf, rigged, times, users } from '../support/client/records_rig.ts';

/** The calls of `edgetcd/records` that work on all records of a selection, and indexes of tags. */

interface Post {
  score: number;
  tags?: string[];
  text?: string;
  until?: number;
}
const bare = collection<Post>('posts').expiresAt((post) => post.until);
const posts = bare.indexEach('tag', (post) => post.tags).index('score', (post) => post.score);
const notes = collection<string>('notes');
const BY_SCORE = { index: 'score' } as const;
const tagsOf = (length: number, start = 't') => Array.from({ length }, (_, i) => `${start}${i}`);
const sum = (counts: number[]) => counts.reduce((a, b) => a + b, 0);
const raised = (old: Post) => ({ ...old, score: old.score + 1 });

async function fill(db: Records, count: number, more: Partial<Post> = {}, of: typeof bare = posts) {
  for (let at = 0; at < count; at += 10) {
    await db.transact((tx) =>
      times(10, (i) => tx.put(of, `${at + i}`, { score: at + i, ...more })),
    );
  }
}

describe('a list in a transaction', () => {
  it(
    'keeps a limit of three against ten requests at once',
    rigged(async ({ db, client }) => {
      const callers: number[] = [];
      await times(10, (score) =>
        records(client({}, () => callers.push(score))).transact(async (tx) => {
          const { records } = await tx.list(posts, BY_SCORE);
          if (records.length < 3) await tx.create(posts, `${score}`, { score });
        }),
      );
      expect(await db.count(posts)).toBe(3);
      // A caller runs up to four times, and neither its first run nor its last takes a third call.
      expect(callers.length).toBeLessThanOrEqual(10 * 10);
    }),
  );

  it(
    'runs again if and only if its records change',
    rigged(async ({ slow, etcd, db }) => {
      const rivals: [runs: number, () => Promise<unknown>][] = [
        [2, () => db.put(posts, '45', { score: 4.5 })],
        [2, () => db.put(posts, '4', { score: 4, text: 'new' })],
        [2, () => db.delete(posts, '4')],
        [2, () => slow.sleep(3_000)],
        [1, () => db.put(posts, '95', { score: 9.5 })],
      ];
      for (const query of [BY_SCORE, { ...BY_SCORE, reverse: true, lt: 9 }, {}] as object[]) {
        for (const [wanted, rival] of rivals) {
          await etcd.delete().prefix('posts/');
          await fill(db, 10, { until: Date.now() + 3_000 });
          let runs = 0;
          await db.transact(async (tx) => {
            await tx.list(posts, { ...query, limit: 7 });
            if (++runs === 1) await rival();
            await tx.put(notes, 'a', `${Date.now()}`);
          });
          expect(runs, `${rival}`).toBe(wanted);
        }
      }
    }),
  );

  it(
    'shows its own writes, and reads past stale keys',
    rigged(async ({ etcd, db }) => {
      await fill(db, 140);
      await etcd.delete().prefix('posts/id/');
      for (const score of [200, 201, 202, 203]) await db.put(posts, `${score}`, { score });
      const query = { ...BY_SCORE, limit: 3 };
      const listed = await db.transact(async (tx) => {
        await tx.delete(posts, '200');
        await tx.put(posts, '201', { score: 300 });
        await tx.create(posts, 'new', { score: 202.5 });
        return tx.list(posts, query);
      });
      expect(idsOf(listed)).toEqual(['202', 'new', '203']);
    }),
  );

  it(
    'passes many expired records in a few calls',
    rigged(async ({ slow, db, callsOf }) => {
      await fill(db, 200, { until: Date.now() + 20_000 });
      await slow.sleep(20_000);
      const list = () =>
        db.transact((tx) =>
          tx.get(notes, 'a').then(() => tx.list(posts, { ...BY_SCORE, limit: 1 })),
        );
      expect(await callsOf(async () => expect(idsOf(await list())).toEqual([]))).toBeLessThan(8);
    }),
  );

  it(
    'refuses more records than it can guard',
    rigged(async ({ db }) => {
      await fill(db, 130);
      const write = (lt: number) =>
        db.transact((tx) =>
          tx.list(posts, { ...BY_SCORE, lt }).then(() => tx.create(notes, 'a', '')),
        );
      await expect(write(129)).rejects.toThrow('can list 128 records');
      await expect(write(127)).rejects.toThrow('reads 129 keys');
      await write(126);
    }),
  );
});

describe('the steps of a change', () => {
  it(
    'take each record once, wherever they move it',
    rigged(async ({ db }) => {
      for (const reverse of [false, true]) {
        for (const gain of [7.5, -7.5, 1_000]) {
          await fill(db, 30);
          const move = (old: Post) => ({ score: old.score + gain });
          await allSteps((cursor) =>
            db.updateMany(posts, { ...BY_SCORE, reverse, limit: 4, cursor }, move),
          );
          const { records } = await db.list(posts);
          expect(records.map(({ id, value }) => value.score - Number(id))).toEqual(
            Array(30).fill(gain),
          );
        }
      }
    }),
  );

  it(
    'take a record with several selected tags once',
    rigged(async ({ etcd, db }) => {
      await fill(db, 10, { score: 0, tags: ['a', 'm', 'z'] });
      await db.put(posts, 'last', { score: 0, tags: ['zz'] });
      const query = { index: 'tag', limit: 7 } as const;
      const retag = (old: Post) => ({ ...raised(old), tags: ['m', 'z', 'za'] });
      await allSteps((cursor) => db.updateMany(posts, { ...query, cursor }, retag));
      expect(await db.count(posts, { ...BY_SCORE, equal: [1] })).toBe(11);
      expect(await db.deleteMany(posts, { index: 'tag', limit: 33 })).toEqual({
        count: 11,
        cursor: null,
      });
      expect(await etcd.getAll()).toEqual({});
    }),
  );

  it(
    'end although records arrive faster, and survive compactions',
    rigged(async ({ etcd, db }) => {
      let score = 100;
      const crowded = async (cursor: string | undefined) => {
        await db.transact((tx) => times(6, () => tx.put(posts, `${++score}`, { score })));
        const { revision } = await etcd.get('a').response();
        await etcd.call('/v3/kv/compaction', { revision });
        return { ...BY_SCORE, limit: 5, cursor };
      };
      await fill(db, 10);
      expect(
        sum(await allSteps(async (at) => db.updateMany(posts, await crowded(at), raised))),
      ).toBe(16);
      const lte = score;
      await allSteps(async (at) => db.deleteMany(posts, await crowded(at)));
      expect(await db.count(posts, { ...BY_SCORE, lte })).toBe(0);
    }),
  );

  it(
    'delete an unreadable record, and one that has moved on, but none behind a stale key',
    rigged(async ({ etcd, db }) => {
      await fill(db, 10);
      await etcd.put('posts/id/1', '{');
      await db.put(bare, '2', { score: -1 });
      await expect(db.updateMany(posts, {}, raised)).rejects.toMatchObject({ key: 'posts/id/1' });
      await allSteps(async (cursor) => {
        if (cursor) await db.update(posts, '8', (old) => old && { score: 99 });
        return db.deleteMany(posts, { ...BY_SCORE, gte: 0, limit: 3, cursor });
      });
      expect(idsOf(await db.list(posts))).toEqual(['2']);
    }),
  );

  it(
    'take three calls each, however the records grow',
    rigged(async ({ db, callsOf }) => {
      await fill(db, 10);
      for (const more of [
        { tags: tagsOf(40) },
        { until: Date.now() + 1e6 },
        { text: 'x'.repeat(160_000) },
      ]) {
        let counts: number[] = [];
        const calls = await callsOf(async () => {
          counts = await allSteps((cursor) =>
            db.updateMany(posts, { ...BY_SCORE, cursor }, (old) => ({ ...old, ...more })),
          );
        });
        expect([sum(counts), calls]).toEqual([10, 3 * counts.length]);
      }
    }),
  );

  it(
    'shrink while rivals change their records',
    rigged(async ({ db, client }) => {
      await fill(db, 40);
      const disturbed = client({}, () =>
        db.update(posts, '5', (old) => old && { ...old, text: `${Date.now()}` }),
      );
      expect(await records(disturbed).updateMany(posts, BY_SCORE, raised)).toMatchObject({
        count: 2,
      });
    }),
  );
});

describe('an index of tags', () => {
  it(
    'has one entry for each tag, up to a limit',
    rigged(async ({ etcd, db }) => {
      await db.put(posts, 'a', { score: 0, tags: ['x', 'y', 'x'] });
      expect(idsOf(await db.list(posts, { index: 'tag' }))).toEqual(['a', 'a']);
      for (const score of [1, 2])
        await db.put(posts, 'a', { score, tags: tagsOf(ENTRIES_MAX - 1, `${score}`) });
      expect(await db.count(posts, { index: 'tag' })).toBe(ENTRIES_MAX - 1);
      const tooMany = { score: 3, tags: tagsOf(ENTRIES_MAX) };
      await expect(db.put(posts, 'a', tooMany)).rejects.toThrow('60 entries');
      await db.put(bare, 'a', tooMany);
      expect((await reindexAll(db, posts)).invalid).toEqual(['a']);
      await db.deleteMany(posts, BY_SCORE);
      expect(await etcd.getAll()).toEqual({});
    }),
  );

  it(
    'is built in steps that fit, with the deadlines of its records',
    rigged(async ({ slow, etcd, db }) => {
      await fill(db, 20, { tags: tagsOf(30), until: Date.now() + 60_000 }, bare);
      expect(await reindexAll(db, posts)).toEqual({ duplicates: [], invalid: [] });
      expect(await db.count(posts, { index: 'tag' })).toBe(600);
      await slow.sleep(60_000);
      expect(await db.count(posts, { index: 'tag', equal: ['t1'] })).toBe(0);
      expect(await etcd.getAll()).toEqual({});
    }),
  );
});

it.each([null, undefined] as never[])('no call takes %s for all keys to delete', (none) =>
  rigged(async ({ etcd, db }) => {
    await db.put(users, 'a', { town: 'Mainz' });
    const selections = ['equal', 'gt', 'gte', 'lt', 'lte', 'prefix'].flatMap((name) => [
      { [name]: none },
      { index: 'town', [name]: none },
    ]);
    const calls = [
      ...[...selections, { index: 'town', equal: [none] }, none].flatMap((selection) => [
        () => db.deleteMany(users, selection as never),
        () => db.updateMany(users, selection as never, () => null),
      ]),
      () => db.delete(users, none),
      () => etcd.delete().key(none),
      () => etcd.delete().prefix(none),
      () => etcd.delete().inRange(none),
      () => etcd.delete().inRange({ start: none, end: 'z' }),
      () => etcd.delete().inRange({ start: 'a', end: none }),
      () => etcd.namespace('users/').delete().prefix(none),
      () => etcd.namespace(none).delete().all(),
      () => etcd.cluster(none).delete().all(),
    ];
    for (const call of calls)
      await expect(async () => call(), `${call}`).rejects.toThrow(TypeError);
    expect(await db.count(users)).toBe(1);
  })(),
);
