import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { Code, EtcdValueError } from '../../src/client/index.ts';
import {
  type Collection,
  collection,
  records,
  type Transaction,
} from '../../src/client/records/index.ts';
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

/** `edgetcd/records`, rule by rule. records_model.test.ts combines them at random. */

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

describe('a transaction', () => {
  it(
    'reads one revision, and runs again if a read has changed or was compacted',
    rigged(async ({ etcd, db }) => {
      const visitBoth = () => db.transact((tx) => times(2, (i) => tx.update(users, `${i}`, visit)));
      await visitBoth();
      const seen: unknown[] = [];
      let runs = 0;
      await db.transact(async (tx) => {
        const first = await tx.get(users, '0');
        if (++runs < 3) await visitBoth();
        if (runs === 1) await etcd.call('/v3/kv/compaction', { revision: 3 });
        seen.push([first?.visits, (await tx.get(users, '1'))?.visits].join());
        await tx.put(users, 'copy', first ?? {});
      });
      expect([seen, await db.get(users, 'copy')]).toEqual([['2,2', '3,3'], { visits: 3 }]);
    }),
  );

  it(
    'runs again if a record that it has missed appears',
    rigged(async ({ db }) => {
      await db.transact(async (tx) => {
        if (await tx.find(users, 'email', 'ann')) return;
        await db.create(users, 'a', ANN);
        await tx.create(users, 'b', {});
      });
      expect(idsOf(await db.list(users))).toEqual(['a']);
    }),
  );

  it(
    'sees its own writes in their order, and can swap unique values',
    rigged(async ({ etcd, db }) => {
      for (const id of 'ab') await db.create(users, id, { email: id });
      await db.transact(async (tx) => {
        await tx.put(users, 'a', { email: 'b' });
        expect(await tx.find(users, 'email', 'a')).toBeNull();
        await tx.delete(users, 'b');
        await tx.create(users, 'b', { email: 'a' });
        await times(3, () => tx.update(users, 'b', visit));
        expect(await tx.find(users, 'email', 'a')).toMatchObject({ id: 'b', value: { visits: 3 } });
      });
      expect(await etcd.namespace('users/by-email/').getAll()).toEqual({
        '=a !': 'b',
        '=b !': 'a',
      });
    }),
  );

  it(
    "ends at the client's timeout, and at a signal",
    rigged(async ({ slow, db, client }) => {
      const hasty = records(client({ timeoutMs: 2_000 }));
      const startMs = Date.now();
      const late = { code: Code.deadlineExceeded, outcome: 'none' };
      const defeated = hasty.transact(async (tx) => {
        await tx.update(users, 'a', () => ANN);
        await db.update(users, 'a', visit);
      });
      await expect(defeated).rejects.toMatchObject(late);
      const stuck = hasty.transact((tx) => slow.sleep(3_000).then(() => tx.put(users, 'a', ANN)));
      await expect(stuck).rejects.toMatchObject(late);
      expect(Date.now() - startMs).toBeLessThan(4_100);
      await expect(db.put(users, 'a', ANN, { signal: AbortSignal.abort('no') })).rejects.toBe('no');
      await slow.sleep(2_000);
      expect(await db.find(users, 'email', 'ann')).toBeNull();
    }),
  );

  it(
    'throws that an id is taken, and not what follows from its being free',
    rigged(async ({ db }) => {
      await db.create(users, 'a', {});
      const buy = (id: string) =>
        db.transact(async (tx) => {
          await tx.create(users, id, {});
          throw new Error('sold out');
        });
      await expect(buy('a')).rejects.toMatchObject(taken(null));
      await expect(buy('b')).rejects.toThrow('sold out');
    }),
  );

  it(
    'gives an email to one of twenty sign-ups',
    rigged(async ({ client }) => {
      const errors = await times(20, (i) =>
        records(client())
          .create(users, `${i}`, ANN)
          .catch((error) => error),
      );
      expect(errors.filter(Boolean)).toMatchObject(Array(19).fill(taken('email')));
    }),
  );
});

describe('an expired record', () => {
  const ignorant = collection<User>('users');
  const reads: Record<string, (tx: Transaction) => Promise<unknown>> = {
    get: (tx) => tx.get(users, 'a'),
    'a get without expiresAt': (tx) => tx.get(ignorant, 'a'),
    'the last of 200 gets': async (tx) =>
      (await times(200, (i) => tx.get(users, i < 199 ? `${i}` : 'a'))).pop(),
    find: (tx) => tx.find(users, 'email', 'ann'),
    list: async (tx) => (await tx.list(users, { index: 'town' })).records[0] ?? null,
    update: (tx) => tx.update(users, 'a', (old) => old),
  };
  for (const [name, read] of Object.entries(reads)) {
    it(
      `is not in what a transaction returns or throws after ${name}`,
      rigged(async ({ slow, db }) => {
        for (const throws of [false, true]) {
          await db.create(users, 'a', { ...ANN, until: Date.now() + 1_000 });
          await slow.sleep(1_000);
          const outcome = db.transact(async (tx) => {
            await tx.get(users, 'first');
            const seen = await read(tx);
            return throws ? Promise.reject(seen) : seen;
          });
          expect(await outcome.catch((seen) => seen)).toBeNull();
        }
      }),
    );
  }

  it(
    'does not show behind a key that outlasts it',
    rigged(async ({ slow, etcd, db }) => {
      const calls: [() => Promise<unknown>, unknown][] = [
        [() => db.find(users, 'email', 'ann'), null],
        [() => db.list(users, { index: 'town' }).then(idsOf), []],
        [() => db.updateMany(users, { index: 'town' }, (old) => old), { count: 0, cursor: null }],
        [() => db.create(users, 'b', ANN), undefined],
        [
          async () => {
            // The step ends before the expired record.
            await db.transact((tx) => times(50, (i) => tx.put(bare, `${i}`, i ? {} : ANN)));
            return (await db.reindex(users)).duplicates;
          },
          [],
        ],
      ];
      for (const [call, result] of calls) {
        await etcd.delete().prefix('users/');
        await db.put(users, 'a', ANN);
        await db.put(bare, 'a', { ...ANN, until: Date.now() + 1_000 });
        await slow.sleep(1_000);
        expect(await call(), `${call}`).toEqual(result);
      }
    }),
  );
});

it(
  'a cursor survives a bound that has moved past it',
  rigged(async ({ db }) => {
    await db.transact((tx) => times(7, (i) => tx.put(users, `${i}`, { town: `${i}` })));
    for (const index of [undefined, 'town']) {
      const rest = async (reverse: boolean, bounds: object) => {
        const query: object = { index, reverse };
        const { cursor } = await db.list(users, { ...query, limit: 4 });
        return idsOf(await db.list(users, { ...query, ...bounds, cursor })).join('');
      };
      expect([await rest(false, { gt: '4' }), await rest(false, { lt: '2' })]).toEqual(['56', '']);
      expect([await rest(true, { lt: '2' }), await rest(true, { gte: '3' })]).toEqual(['10', '']);
    }
  }),
);

it(
  'each mistake has a clear error, and changes nothing',
  rigged(async ({ etcd, db }) => {
    await db.create(users, 'a', ANN);
    await db.create(users, 'b', { town: 'Mainz' });
    const before = await etcd.getAll();
    const { cursor } = await db.list(users, { index: 'town', limit: 1 });
    const mistakes: [string, () => unknown][] = [
      ['has this id', () => db.create(users, 'a', {})],
      ['unique index "email"', () => db.update(users, 'b', () => ANN)],
      [
        'unique index "email"',
        () => db.transact((tx) => times(2, (i) => tx.create(users, `${i}`, { email: 'x' }))),
      ],
      [
        'has this id',
        () => db.transact((tx) => times(2, (i) => void tx.create(users, i ? 'a' : 'c', {}))),
      ],
      [
        'writes 130',
        () => db.transact((tx) => times(65, (i) => tx.create(users, `${i}`, { town: 'x' }))),
      ],
      ['smaller records', () => db.put(users, 'c', { note: 'n'.repeat(1.6e6) })],
      ['is over', async () => (await db.transact((tx) => tx)).put(users, 'c', {})],
      ['index "town" (a part is', () => db.put(users, 'c', { town: {} as never })],
      ['surrogate', () => db.put(users, 'c', { town: '\ud83d' })],
      ['shorter text', () => db.put(users, 'c', { town: 't'.repeat(3_000) })],
      ['visits is NaN', () => db.put(users, 'c', { visits: Number.NaN })],
      ['expiresAt is soon', () => db.put(users, 'c', { until: 'soon' as never })],
      ['cannot be null', () => db.put(users, 'a', null as never)],
      ['must return a record', () => db.update(users, 'a', () => undefined as never)],
      ['1 to 512 bytes', () => db.put(users, '', {})],
      ['id must be text', () => db.delete(users, undefined as never)],
      ['ttl is not an option', () => db.put(users, 'c', {}, { ttl: 9 } as never)],
      ['not unique', () => db.find(users, 'town' as 'email', 'Mainz')],
      ['no index "age"', () => db.list(users, { index: 'age' as 'town' })],
      ['part is undefined', () => db.list(users, { index: 'town', equal: [undefined as never] })],
      ['limit is 129', () => db.list(users, { limit: 129 })],
      ['cursor', () => db.list(users, { index: 'town', equal: ['Bonn'], cursor })],
      ['cursor', () => db.list(users, { index: 'town', reverse: true, cursor })],
      ['cursor', () => db.list(users, { cursor })],
      ['cursor', () => db.reindex(collection('posts'), { cursor })],
      ['cursor', () => db.list(users, { cursor: '%' })],
      ['cursor', () => db.deleteMany(users, { index: 'town', cursor })],
      [
        'equal is undefined',
        () => db.deleteMany(users, { index: 'town', equal: undefined as never }),
      ],
      ['prefix is undefined', () => db.updateMany(users, { prefix: undefined }, visit)],
      ['undefined is not an option', () => db.deleteMany(users, undefined as never)],
      ['town is not an option', () => db.deleteMany(users, { town: 'Bonn' } as never)],
      ['and a function', () => db.updateMany(users, {}, null as never)],
      ['without await', () => db.updateMany(users, {}, (async () => null) as never)],
      ['unique index "email"', () => db.updateMany(users, {}, () => ({ email: 'same' }))],
      ['limit is not an option', () => db.count(users, { limit: 1 } as never)],
      ['cursor is not an option', () => db.transact((tx) => tx.list(users, { cursor } as never))],
      [
        'return an array',
        () =>
          db.put(
            bare.indexEach('tag', () => 'a' as never),
            'c',
            {},
          ),
      ],
      ['strip is not an option', () => collection('c', z.object({}), { strip: true } as never)],
      ['must consist of', () => collection('users/id')],
    ];
    for (const [text, mistake] of mistakes)
      await expect(async () => mistake(), text).rejects.toThrow(text);
    expect(await etcd.getAll()).toEqual(before);
  }),
);

it(
  "a write stores its input with defaults, and indexes see the validator's output",
  rigged(async ({ etcd, db }) => {
    const Flag = z
      .object({ percent: z.number().default(100) })
      .refine(async (flag) => flag.percent > 0);
    const flags = collection('flags', Flag).unique('percent', (flag) => flag.percent);
    await db.create(flags, 'a', {});
    await expect(db.put(flags, 'a', { percent: 0 })).rejects.toThrow(EtcdValueError);
    expect(await etcd.get('flags/id/a')).toBe('{"percent":100}');
    expect(await db.find(flags, 'percent', 100)).toEqual({ id: 'a', value: { percent: 100 } });
  }),
);

it(
  'a default is computed once, and a transformation is not applied twice',
  rigged(async ({ etcd, db }) => {
    let count = 0;
    const serial = z.number().default(() => ++count);
    const doubled = z
      .number()
      .default(1)
      .transform((n) => 2 * n);
    const Post = z.object({ serial, links: z.array(z.object({ serial })), doubled });
    const posts = collection('posts', Post).index('serial', (post) => post.serial);
    const input = { links: [{}], doubled: 3, unknown: null };
    await db.create(posts, 'a', input);
    await db.create(posts, 'b', { serial: 9, links: [] });
    const defaults = { serial: 1, links: [{ serial: 2 }] };
    expect(await etcd.get('posts/id/a').json()).toEqual({ ...input, ...defaults });
    expect((await db.list(posts, { index: 'serial' })).records).toEqual([
      { id: 'a', value: { ...defaults, doubled: 6 } },
      { id: 'b', value: { serial: 9, links: [], doubled: 2 } },
    ]);
    const sums = collection('sums', z.string().transform(BigInt));
    expect(await db.update(sums, 'a', () => '7')).toBe(7n);
  }),
);

it(
  'a write refuses bytes, which JSON would not return',
  rigged(async ({ db }) => {
    for (const key of [new ArrayBuffer(1), Uint8Array.of(1), Buffer.of(1)]) {
      await expect(db.put(collection('keys'), 'a', { key })).rejects.toThrow('key is binary');
    }
  }),
);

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

describe('the cost', () => {
  it(
    'is one call for a creation, and two for a change, a lookup or a page',
    rigged(async ({ etcd, db, callsOf }) => {
      const until = Date.now() + 60_000;
      expect(await callsOf(() => db.create(users, 'a', { ...ANN, until }))).toBe(1);
      expect(await callsOf(() => db.update(users, 'a', visit))).toBe(2);
      expect(await etcd.getAll().minModRevision(3).keys()).toEqual(['users/id/a']);
      expect(await callsOf(() => db.update(users, 'a', (old) => old))).toBe(1);
      expect(await callsOf(() => db.put(users, 'a', ANN))).toBe(2);
      expect(await callsOf(() => db.update(users, 'a', () => ({ email: 'b', town: 'c' })))).toBe(2);
      expect(await callsOf(() => db.find(users, 'email', 'b'))).toBe(2);
      expect(await callsOf(() => db.delete(users, 'a'))).toBe(2);
      expect(
        await callsOf(() =>
          db.transact((tx) => times(64, (i) => tx.update(users, `${i}`, () => ({ town: 'x' })))),
        ),
      ).toBe(2);
      expect(await callsOf(() => db.list(users, { index: 'town' }))).toBe(2);
    }),
  );

  it(
    'of reads is shared, and deadlines add no call',
    rigged(async ({ db, callsOf }) => {
      const user = (i: number) => ({ email: `${i}`, town: `${i}`, until: Date.now() + 1e6 - i });
      await db.transact((tx) => times(40, (i) => tx.create(users, `${i}`, user(i))));
      const costs: [number, (tx: Transaction) => Promise<unknown>][] = [
        [2, (tx) => times(40, (i) => tx.find(users, 'email', `${i}`))],
        [2, (tx) => times(40, (i) => tx.list(users, { index: 'town', equal: [`${i}`] }))],
        [2, (tx) => tx.get(users, 'none').then(() => times(40, (i) => tx.get(users, `${i}`)))],
        [3, (tx) => tx.get(users, 'none').then(() => tx.find(users, 'email', '1'))],
        [3, (tx) => tx.list(users, { index: 'town' }).then(() => tx.create(users, 'new', {}))],
      ];
      for (const [calls, work] of costs) {
        expect(await callsOf(() => db.transact(work)), `${work}`).toBe(calls);
      }
      expect(await callsOf(() => db.list(users, { index: 'town' }))).toBe(2);
      expect(await callsOf(() => db.count(users, { index: 'town' }))).toBe(1);
      expect(await callsOf(() => db.deleteMany(users, { index: 'town' }))).toBe(3);
    }),
  );

  it(
    'of a busy record is at most twice that of update()',
    rigged(async ({ db, client, callsOf }) => {
      const control = await callsOf(() =>
        times(40, () => client().update('n', (kv) => (kv?.number() ?? 0) + 1)),
      );
      const calls = await callsOf(() =>
        times(40, () => records(client()).update(users, 'a', visit)),
      );
      expect(await db.get(users, 'a')).toEqual({ visits: 40 });
      expect(calls).toBeLessThanOrEqual(2 * control);
    }),
  );

  const count = Number(process.env['RECORDS'] ?? 400);
  it(
    `of a page, a guarded list and a step is the same at ${count} and ${10 * count} records`,
    rigged(async ({ slow, db }) => {
      const rows: number[] = [];
      const works: ((query: object) => Promise<number>)[] = [
        async (query) => (await db.list(users, query)).records.length,
        (query) =>
          db.transact(async (tx) => {
            const { records } = await tx.list(users, query);
            await tx.create(users, `new ${rows.length}`, {});
            return records.length;
          }),
        async (query) => (await db.updateMany(users, query, visit)).count,
      ];
      for (let at = 0; at < 10 * count; ) {
        await db.transact((tx) =>
          times(40, (i) => {
            const id = (Math.imul(at + i, 0x9e3779b1) >>> 0).toString(36);
            return tx.create(users, id, { email: id, town: `${i % 8}` });
          }),
        );
        at += 40;
        if (at !== count && at !== 10 * count) continue;
        for (const [reverse, work] of works.flatMap(
          (each) =>
            [
              [false, each],
              [true, each],
            ] as const,
        )) {
          await slow.sleep(60_000);
          // A new instance has no rows in its caches.
          slow.deploy();
          await db.update(users, 'first', visit);
          const before = slow.rowsRead;
          // The start has cached the records that the earlier cases have written or compared.
          const town = `${rows.length >> 1}`;
          expect(await work({ index: 'town', equal: [town], limit: 20, reverse })).toBe(20);
          rows.push(slow.rowsRead - before);
        }
      }
      console.log('rows read:', ...rows);
      expect(rows.slice(6)).toEqual(rows.slice(0, 6));
    }),
    150 * count,
  );
});
