import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { intBetween, seededPrng } from '../../shared/lib/prng.ts';
import { collection } from './collection.ts';
import { encode } from './encode.ts';
import { updated } from './update.ts';
import { decode } from './version.ts';

const cents = z.number().transform((price) => 100 * price);
const n = z.number();
const random = n.default(Math.random);
const csv = z.string().transform((text) => text.split(','));
const counted = <T extends { n: number }>(old: T) => ({ ...old, n: old.n + 1 });

async function storedAfter<T>(
  validator: z.ZodType<T>,
  stored: unknown,
  edit: (old: T) => unknown,
  stripUnknown = false,
) {
  const of = collection('c', validator, { stripUnknown }).definition;
  const text = JSON.stringify(stored);
  return JSON.parse((await updated(of, 'a', text, await decode(of, 'a', text), edit))?.text ?? '');
}

describe('an update', () => {
  it.each<[string, z.ZodType, unknown]>([
    ['a multiple', cents, 5],
    ['a list that was text', csv, 'a,b'],
    ['an object that was text', z.string().transform((text) => JSON.parse(text)), '{"a":1}'],
    ['a date that was a number', z.coerce.date(), 5],
    ['a bigint', z.string().transform(BigInt), '7'],
    ['a set', z.array(n).transform((items) => new Set(items)), [1, 1]],
    ['a URL', z.string().transform((text) => new URL(text)), 'https://EXAMPLE.com'],
    ['a later choice', z.enum(['a']).catch('a'), 'b'],
    [
      'a dropped null',
      z
        .null()
        .optional()
        .transform(() => undefined),
      null,
    ],
    ['a transformed default', n.default(1).pipe(cents), undefined],
    [
      'nested fields',
      z.object({ a: z.array(z.object({ cents })) }),
      { a: [{ cents: 1, b: 2 }], c: 3 },
    ],
    ['a renamed field', z.object({ a: n }).transform(({ a }) => ({ b: a })), { a: 1, b: 1, c: 2 }],
    [
      'a reversed list',
      z.array(z.object({ n })).transform((all) => all.toReversed()),
      [{ n: 1 }, { n: 2 }],
    ],
    ['a filtered list', z.array(n).transform((all) => all.filter(Boolean)), [0, 1]],
    ['odd names', z.object({}), JSON.parse('{"__proto__":{"a":1},"constructor":2}')],
  ])('keeps the stored form of %s', async (_, field, value) => {
    const stored = { later: 'paid', field: value, n: 1 };
    for (const strips of [false, true]) {
      const result = await storedAfter(z.object({ n, field }), stored, counted, strips);
      expect(JSON.stringify(result)).toBe(JSON.stringify(counted(stored)));
    }
  });

  it('takes what the function sets as input, and removes what it removes', async () => {
    const Item = z.object({ a: cents, b: cents, c: n.optional() });
    const stored = { a: 1, b: 2, c: 3, later: 4, password: 5 };
    const edit = ({ c: _, ...old }: z.output<typeof Item>) => ({
      ...old,
      a: 7,
      password: undefined,
    });
    expect(await storedAfter(Item, stored, edit)).toEqual({ a: 7, b: 2, later: 4 });
    expect(await storedAfter(Item, stored, (old) => Object.assign(old, { b: 8 }))).toEqual({
      ...stored,
      b: 8,
    });
    await expect(storedAfter(Item, stored, (old) => ({ ...old, a: 'x' }))).rejects.toThrow(
      'a: Invalid',
    );
    await expect(storedAfter(Item, stored, (old) => ({ ...old, a: new Map() }))).rejects.toThrow(
      'Map',
    );
  });

  it('stores a default as the function has seen it', async () => {
    const Post = z.object({ random, cents, csv, items: z.array(z.object({ random })) });
    const stored = { cents: 1, csv: 'a', items: [], later: 2 };
    let seen = 0;
    const result = await storedAfter(Post, stored, (old) => {
      seen = old.random;
      return { ...old, items: [{}] };
    });
    expect(result).toEqual({ ...stored, random: seen, items: [{ random: expect.any(Number) }] });
  });

  it('lets the validator derive, sort and migrate', async () => {
    const Order = z.object({ n, cents }).transform((it) => ({ ...it, total: it.n * it.cents }));
    expect(Order.parse(await storedAfter(Order, { n: 1, cents: 2 }, counted))).toEqual({
      n: 2,
      cents: 200,
      total: 400,
    });
    const Post = z.object({
      cents,
      tags: z.array(z.string()).transform((all) => [...new Set(all)].sort()),
    });
    const tagged = await storedAfter(Post, { cents: 1, tags: ['c', 'b', 'c'] }, (old) => ({
      ...old,
      tags: [...old.tags, 'a'],
    }));
    expect(Post.parse(tagged)).toEqual({ cents: 100, tags: ['a', 'b', 'c'] });
    const Versioned = z
      .object({ v: n, n })
      .transform((it) => (it.v === 1 ? { v: 2, n: 100 * it.n } : it));
    expect(await storedAfter(Versioned, { v: 1, n: 5, later: 1 }, counted)).toEqual({
      v: 2,
      n: 501,
      later: 1,
    });
    const Renamed = z
      .object({ old: n, n })
      .partial()
      .transform((it) => ({ n: it.old ?? it.n ?? 0 }));
    expect(await storedAfter(Renamed, { old: 1, later: 1 }, counted)).toEqual({ n: 2, later: 1 });
  });

  it('tells a changed item from a new one in its place', async () => {
    const Team = z.array(z.object({ user: z.string(), role: z.string(), n }));
    const stored = ['ann', 'bob'].map((user, later) => ({ user, role: `${later}`, n: 1, later }));
    const eve = { user: 'eve', role: '1', n: 1 };
    const edits: ((old: object[]) => object[])[] = [
      (old) => old.with(1, eve),
      (old) => old.with(1, { ...old[1], ...eve }),
      (old) => [...old.slice(1), eve],
      (old) => [...old, { ...old[0], user: 'copy' }],
      () => [eve],
    ];
    for (const edit of edits)
      expect(await storedAfter(Team, stored, edit), `${edit}`).toEqual(edit(stored));
  });

  it('does not take a shared role for the name of an item', async () => {
    for (const [name, role] of [
      ['userId', 'owner'],
      ['seat', 'member'],
    ] as const) {
      const Team = z.array(z.object({ [name]: n, role: z.string() }));
      const stored = [role, 'member'].map((role, i) => ({ [name]: i, role, later: i }));
      const edit = (old: object[]) => old.with(1, { [name]: 9, role: 'member' });
      expect(await storedAfter(Team, stored, edit)).toEqual(edit(stored));
    }
  });

  it('follows an object to another field, and a deep copy with another name', async () => {
    const Items = z.array(z.object({ name: z.string(), cents }));
    const Cart = z.object({
      now: Items,
      saved: Items.optional(),
      paid: z.object({ cents: n }).optional(),
    });
    const item = { name: 'mug', cents: 5, later: 1 };
    const moved = (edit: (now: object[]) => object) =>
      storedAfter(Cart, { now: [item] }, (old) => edit(old.now));
    expect(await moved((now) => ({ now: [], saved: [{ ...now[0] }] }))).toEqual({
      now: [],
      saved: [item],
    });
    expect(await moved((now) => ({ now, paid: now[0] }))).toMatchObject({
      now: [item],
      paid: { cents: 500 },
    });
    expect(await moved((now) => ({ now: [{ ...structuredClone(now[0]), name: 'cup' }] }))).toEqual({
      now: [{ name: 'cup', cents: 5 }],
    });
  });

  it('changes sorted and derived items beside a field whose output is no input', async () => {
    const Line = z.object({ n, cents }).transform((it) => ({ ...it, total: it.n * it.cents }));
    const Cart = z.object({
      csv,
      lines: z.array(Line),
      tags: z.array(z.string()).transform((all) => all.sort()),
    });
    const stored = { csv: 'a', lines: [{ n: 1, cents: 5 }], tags: ['z', 'm', 'b'] };
    const result = await storedAfter(Cart, stored, (old) => ({
      ...old,
      lines: old.lines.map(counted),
      tags: [...old.tags.slice(1), 'a'],
    }));
    expect(Cart.parse(result)).toEqual({
      csv: ['a'],
      lines: [{ n: 2, cents: 500, total: 1_000 }],
      tags: ['a', 'm', 'z'],
    });
  });

  it('derives the total of an item again at each update', async () => {
    const Cart = z.array(
      z.object({ n, cents }).transform((it) => ({ ...it, total: it.n * it.cents })),
    );
    let stored = [{ n: 1, cents: 5 }];
    for (const total of [1_000, 1_500, 2_000]) {
      stored = await storedAfter(Cart, stored, (old) => old.map(counted));
      expect(Cart.parse(stored)).toMatchObject([{ cents: 500, total }]);
    }
  });

  it("takes an item's price as input although another item has shown that number", async () => {
    const Items = z.array(z.object({ id: z.string().optional(), cents }));
    const bike = { id: 'bike', cents: 500 };
    expect(await storedAfter(Items, [{ id: 'mug', cents: 5 }], () => [bike])).toEqual([bike]);
    const Tiers = z.array(z.object({ n, cents }));
    const tiers = [1, 100].map((cents, n) => ({ n, cents }));
    expect(await storedAfter(Tiers, tiers, () => tiers)).toEqual(tiers);
  });

  it('takes the result as it is if the output refers to itself', async () => {
    const Node = z.object({ n }).transform((it) => Object.assign(it, { root: it }));
    expect(await storedAfter(Node, { n: 1 }, (old) => ({ n: old.n + 1 }))).toEqual({ n: 2 });
  });

  it('is refused if it would change an untouched value, or lose its own change', async () => {
    const Prices = z.array(cents).transform((all) => all.filter(Boolean));
    await expect(storedAfter(Prices, [0, 1], (old) => [...old, 2])).rejects.toThrow(
      '0: the update has not changed',
    );
    const Renamed = z.object({ a: n, b: n }).transform(({ a, b }) => ({ n: a, m: b }));
    await expect(storedAfter(Renamed, { a: 1, b: 2 }, counted)).rejects.toThrow(
      'n: the update has changed',
    );
  });

  it.each(['id', 'sku'])(
    'follows items with an %s through random changes of their list',
    async (name) => {
      const prng = seededPrng(1);
      const int = (max: number) => intBetween(prng, 0, max);
      const Cart = z.array(z.object({ [name]: z.string(), n, cents })) as unknown as z.ZodType<
        { n: number }[]
      >;
      for (let round = 0; round < 150; round++) {
        const item = (i: number) => ({ [name]: `${i}`, n: int(2), cents: 1 + int(2) });
        const stored = Array.from({ length: int(5) }, (_, i) => ({ ...item(i), later: i }));
        const [at, added] = [int(4), item(9)];
        const edits: ((items: { n: number }[]) => { n: number }[])[] = [
          (items) => items.toReversed(),
          (items) => items.toSpliced(at, 1),
          (items) => items.map((each, i) => (i === at ? counted(each) : each)),
          (items) => items.map(counted),
          (items) => structuredClone(items),
          (items) => items.toSpliced(at, 0, added),
        ];
        const chosen = edits.filter(() => int(2) === 0);
        const edit = (items: { n: number }[]) => chosen.reduce((all, each) => each(all), items);
        expect(await storedAfter(Cart, stored, edit), JSON.stringify(stored) + chosen).toEqual(
          edit(stored),
        );
      }
    },
  );
});

describe('an update whose validator hides nothing, and accepts its own output', () => {
  it.each<[string, z.ZodType, unknown]>([
    ['lower case', z.string().toLowerCase(), 'Admin'],
    ['trimmed text', z.string().trim(), ' a '],
    ["a form's date", z.coerce.date(), '2026-03-01'],
    ['a coerced number', z.coerce.number(), '5'],
    ['a default', n.default(1), undefined],
    ['a fallback', z.enum(['a']).catch('a'), 'b'],
  ])('finds an item with %s by deep equality', async (_, field, value) => {
    const Team = z.object({ members: z.array(z.object({ n, field })) });
    const stored = { members: [1, 2].map((n) => ({ n, field: value })) };
    const [leaving] = Team.parse(stored).members;
    const result = await storedAfter(Team, stored, (old) => ({
      members: old.members.filter((member) => !isDeepStrictEqual(member, leaving)),
    }));
    expect(result).toEqual({ members: [{ n: 2, field: value ?? 1 }] });
  });

  it('keeps the value behind a fallback in an item that moves to another field', async () => {
    const Items = z.array(z.object({ n, plan: z.enum(['free']).catch('free') }));
    const item = { n: 1, plan: 'of a later release' };
    const Lists = z.object({ open: Items, done: Items });
    const move = (old: z.output<typeof Lists>) => ({ open: [], done: [...old.done, ...old.open] });
    const result = await storedAfter(Lists, { open: [item], done: [] }, move);
    expect(result).toEqual({ open: [], done: [item] });
  });

  it('keeps the untouched values beside a random default', async () => {
    const Seat = z.object({ id: random, plan: z.enum(['free']).catch('free') });
    const Team = z.object({ n, owner: Seat, seats: z.array(Seat) });
    const seats = { owner: { plan: 'pro' }, seats: [{ plan: 'pro' }, { id: 1, plan: 'team' }] };
    const result = await storedAfter(Team, { n: 1, ...seats }, counted);
    expect(result).toMatchObject({ n: 2, ...seats });
    expect(result.owner.id).toBeTypeOf('number');
  });

  it('does not serialize each item of an untouched list', async () => {
    const Order = z.object({ n, lines: z.array(z.object({ n, name: z.string().trim() })) });
    const lines = Array.from({ length: 100 }, (_, n) => ({ n, name: ` ${n}` }));
    using stringify = vi.spyOn(JSON, 'stringify');
    expect(await storedAfter(Order, { n: 1, lines }, counted)).toEqual({ n: 2, lines });
    expect(stringify.mock.calls.length).toBeLessThan(lines.length);
  });
});

describe('stripUnknown', () => {
  const stored = async (validator: z.ZodType, input: unknown) => {
    const of = collection('c', validator, { stripUnknown: true }).definition;
    return JSON.parse((await encode(of, 'a', input)).text);
  };
  const password = 'in clear';

  it('leaves out unknown fields at any depth, beside defaults and transformations', async () => {
    const User = z.object({
      cents,
      random,
      big: z.string().transform(BigInt),
      all: z.array(z.object({ n })),
    });
    const known = { cents: 1, big: '7' };
    expect(await stored(User, { ...known, password, all: [{ n: 1, password }] })).toEqual({
      ...known,
      all: [{ n: 1 }],
    });
    await expect(stored(z.strictObject({}), { password })).rejects.toThrow('password');
    expect(await stored(z.looseObject({}), { password })).toEqual({ password });
  });

  it('keeps a field that the validator renames, even if it equals its default', async () => {
    const Sum = z.object({ a: z.object({ n: n.default(1) }) }).transform(({ a }) => a.n);
    expect(await stored(Sum, { a: { n: 1, password }, password })).toEqual({ a: { n: 1 } });
  });

  it('takes any number of unknown fields, and a limited number of renamed ones', async () => {
    const wide = Object.fromEntries(Array.from({ length: 130 }, (_, i) => [`f${i}`, i]));
    expect(await stored(z.object({ f1: n }), wide)).toEqual({ f1: 1 });
    await expect(stored(z.record(z.string(), n).transform(Object.values), wide)).rejects.toThrow(
      'too many fields',
    );
  });

  it('lets no form add or overwrite an unknown field in an update', async () => {
    const edit = (old: { n: number }) => ({ ...counted(old), password, plan: 'paid' });
    expect(await storedAfter(z.object({ n }), { n: 1 }, edit, true)).toEqual({ n: 2 });
    expect(await storedAfter(z.object({ n }), { n: 1, plan: 'free' }, edit, true)).toEqual({
      n: 2,
      plan: 'free',
    });
  });
});
