import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { Code, EtcdValueError } from '../../src/client/index.ts';
import { collection, records, type Transaction } from '../../src/client/records/index.ts';
import {
  ANN,
  bare,
  idsOf,
  rigged,
  taken,
  times,
  type User,
  users,
  visit,
} from '../support/client/records_rig.ts';

/** `edgetcd/records`, rule by rule. records_model.test.ts combines them at random. */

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
