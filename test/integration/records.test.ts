import { transformSync } from 'esbuild';
import { expect, it, onTestFinished } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { intBetween, seededPrng } from '../../src/shared/lib/prng.ts';
import { blocksOf, read } from '../manual/markdown.ts';
import { builtModule } from '../support/testing/build.ts';

/** Runs the files of docs/guide/records.md. */

const { createCluster } = await builtModule();

type Fields = Readonly<Record<string, string | number | undefined>>;
interface Table {
  readonly name: string;
  indexKeys(record: Fields, id: string): string[];
}
type Found = Fields & { readonly id: string };

interface Recipe {
  readonly users: Table;
  readonly orders: Table;
  keyOf(...parts: string[]): string;
  byEmail(email: string): string;
  byCustomer(customer: string): string;
  change(
    etcd: Etcd,
    table: Table,
    id: string,
    edit: (old: Fields | null) => Fields | null,
  ): Promise<boolean>;
  find(etcd: Etcd, table: Table, key: string): Promise<Found | null>;
  list(
    etcd: Etcd,
    table: Table,
    parts: string,
    cursor: string | null,
  ): Promise<{ records: Found[]; cursor: string | null }>;
  reindex(
    etcd: Etcd,
    table: Table,
    cursor: string | null,
  ): Promise<{ duplicates: string[]; cursor: string | null }>;
}

const recipe = blocksOf(read('docs/guide/records.md'))
  .filter(({ directives }) => directives.file !== undefined)
  .reduce((earlier, block) => {
    const module = { exports: {} };
    const { code } = transformSync(block.code, { loader: 'ts', format: 'cjs' });
    new Function('module', 'require', code)(module, () => earlier);
    return Object.assign(earlier, module.exports);
  }, {}) as Recipe;
const { users, orders, keyOf, byEmail, byCustomer, change, find, list, reindex } = recipe;

async function started() {
  const cluster = await createCluster({ config: 'examples/starter/wrangler.toml', members: 1 });
  onTestFinished(() => cluster.close());
  return { cluster, etcd: cluster.client() };
}

/** At one revision, the index keys are exactly those that the records call for. */
async function expectAgreement(etcd: Etcd): Promise<void> {
  const all = Object.entries(await etcd.getAll().strings());
  const wanted = [users, orders].flatMap((table) =>
    all
      .filter(([key]) => key.startsWith(`${table.name}/`))
      .flatMap(([key, value]) => {
        const id = decodeURIComponent(key.slice(table.name.length + 1));
        return table.indexKeys(JSON.parse(value), id).map((indexKey) => [indexKey, id]);
      }),
  );
  expect(all.filter(([key]) => /^\w+-by-/.test(key)).sort()).toEqual(wanted.sort());
}

async function ordersOf(etcd: Etcd, customer: string): Promise<Found[]> {
  const all: Found[] = [];
  let cursor: string | null = null;
  do {
    const page = await list(etcd, orders, byCustomer(customer), cursor);
    all.push(...page.records);
    cursor = page.cursor;
  } while (cursor !== null);
  return all;
}

const NAMES = ['a', 'a/b', 'a%2Fb', 'A', 'ü', 'a b'];

it.each([1, 2])(
  'seed %i: indexes agree with records among writers that lose responses',
  async (seed) => {
    const { cluster, etcd } = await started();
    const service = cluster.service();
    let lost = 0;
    const write = async (writer: number) => {
      const prng = seededPrng(seed * 100 + writer);
      const one = <T>(of: readonly T[]) => of[intBetween(prng, 0, of.length - 1)] as T;
      const fetch: typeof service.fetch = async (url, init) => {
        const response = await service.fetch(url, init);
        if (intBetween(prng, 1, 10) > 1) return response;
        lost++;
        throw new TypeError('terminated');
      };
      for (let step = 0; step < 20; step++) {
        // Without idempotency keys, a lost response ends the call with an unknown outcome.
        const own = new Etcd({ binding: { fetch }, idempotency: writer % 2 === 0 });
        const expiresAt = one([undefined, undefined, Date.now() + one([20, 60_000])]);
        const user = { email: `${one(NAMES)}@example.com`, expiresAt };
        const order = { customer: one(NAMES), date: `2026-03-0${one([1, 2, 3])}`, expiresAt };
        const [table, record] = one([
          [users, user],
          [orders, order],
        ] as const);
        const edit = one([() => record, () => record, () => null, (old: Fields | null) => old]);
        await change(own, table, one(NAMES), edit).catch((error) => {
          expect([writer % 2, error.outcome]).toEqual([1, 'unknown']);
        });
        const found = await find(etcd, users, byEmail(user.email));
        if (found) expect(`${found['email']}`.toLowerCase()).toBe(user.email.toLowerCase());
        for (const each of await ordersOf(etcd, order.customer))
          expect(each['customer']).toBe(order.customer);
        await expectAgreement(etcd);
      }
    };
    await Promise.all([0, 1, 2, 3, 4, 5].map(write));
    expect(lost).toBeGreaterThan(10);
    await cluster.clock.advance(61_000);
    await expectAgreement(etcd);
  },
);

it('one of twenty sign-ups gets the email, which is free when its record has expired', async () => {
  const { cluster, etcd } = await started();
  const user = { email: 'ann@example.com', expiresAt: Date.now() + 600_000 };
  const signUp = (_: unknown, i: number) => change(cluster.client(), users, `u${i}`, () => user);
  const results = await Promise.all(Array.from({ length: 20 }, signUp));
  expect(results.filter(Boolean)).toHaveLength(1);
  const id = `u${results.indexOf(true)}`;
  expect(await find(etcd, users, byEmail('Ann@example.com'))).toEqual({ ...user, id });
  await cluster.clock.advance(601_000);
  expect(await find(etcd, users, byEmail(user.email))).toBeNull();
  expect(await change(etcd, users, 'later', () => ({ email: user.email }))).toBe(true);
});

it("pages have each of a customer's orders once, the newest first", async () => {
  const { etcd } = await started();
  const dates = Array.from({ length: 45 }, (_, i) => new Date(i * 9e6).toISOString());
  for (const customer of ['a', 'a/b'])
    await Promise.all(
      dates.map((date, i) => change(etcd, orders, customer + i, () => ({ customer, date }))),
    );
  expect((await ordersOf(etcd, 'a')).map(({ date }) => date)).toEqual(dates.toReversed());
});

it('existing records get their index beside a writer, and duplicates are named', async () => {
  const { etcd } = await started();
  const ids = Array.from({ length: 20 }, (_, i) => `old/${i}`);
  for (const id of ids) await etcd.put(keyOf('users', id)).json({ email: id });
  await etcd.put('users/twin').json({ email: 'old/0' });
  const writing = Promise.all(
    ids
      .slice(10)
      .map((id, i) => change(etcd, users, id, () => (i % 2 ? null : { email: `new/${i}` }))),
  );
  const duplicates: string[] = [];
  let cursor: string | null = null;
  do {
    const step = await reindex(etcd, users, cursor);
    duplicates.push(...step.duplicates);
    cursor = step.cursor;
  } while (cursor !== null);
  await writing;
  expect(duplicates).toEqual(['twin']);
  // The twin must not take the index key of the other record with it.
  await change(etcd, users, 'twin', () => ({ email: 'twin' }));
  await expectAgreement(etcd);
});

it('a change takes three calls, and a lookup or a page two', async () => {
  const { cluster } = await started();
  const service = cluster.service();
  let calls = 0;
  const fetch: typeof service.fetch = (url, init) => {
    calls++;
    return service.fetch(url, init);
  };
  const etcd = new Etcd({ binding: { fetch } });
  await change(etcd, orders, 'o', () => ({ customer: 'a', date: '2026' }));
  expect(calls).toBe(3);
  expect(await ordersOf(etcd, 'a')).toHaveLength(1);
  expect(calls).toBe(5);
});
