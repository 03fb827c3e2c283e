import { expect, it } from 'vitest';
import { keysWith } from '../../src/browse/keys.ts';
import type { Step } from '../../src/browse/revert/plan.ts';
import { planUndo } from '../../src/browse/revert/undo.ts';
import { write } from '../../src/browse/writer.ts';
import { type Etcd, EtcdError } from '../../src/client/index.ts';
import {
  collection,
  EtcdTakenError,
  type Records,
  type Row,
  records,
  type Transaction,
} from '../../src/client/records/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { cases } from '../support/cases.ts';
import { compareParts, isWithin, reindexAll } from '../support/client/records.ts';
import { releaseOf, type Site } from '../support/testing/site.ts';
import { SlowSite } from '../support/testing/slow_site.ts';

/**
 * Writers, a reader and `reindex` run together, and lose responses. Each transaction also logs its
 * action, which tells whether and when it took effect. The model replays that log on an array, and
 * each query must match the array of its revision. Undo and expiry come between the rounds.
 */

const release = await releaseOf();

interface Account {
  email: string | undefined;
  town: string | undefined;
  balance: number;
  until: number | undefined;
}
type Rows = Row<Account>[];
type Action = { id: string; put: Account | null } | { from: string; to: string; amount: number };

const PARTS = {
  email: (account: Account) => [account.email] as const,
  town: (account: Account) => [account.town, account.balance] as const,
  // Each round begins without this index.
  balance: (account: Account) => [account.balance] as const,
};
const accounts = collection<Account>('accounts')
  .unique('email', PARTS.email)
  .index('town', PARTS.town)
  .index('balance', PARTS.balance)
  .expiresAt((account) => account.until);
const log = collection<Action>('log');

const TEXTS = ['a', 'a/b', 'a b', 'a ', 'a !', 'ü', '\uffff', '😀'];
const NUMBERS = [-10, -0.5, 0, 0.25, 9, 100];
/** Only transfers change these accounts. */
const BANKS = ['bank1', 'bank2', 'bank3'];
const ROUND_MS = 300_000;

async function perform(tx: Transaction, action: Action): Promise<unknown> {
  if ('id' in action)
    return action.put ? tx.put(accounts, action.id, action.put) : tx.delete(accounts, action.id);
  const add = (id: string, amount: number) =>
    tx.update(accounts, id, (old) => old && { ...old, balance: old.balance + amount });
  return Promise.all([add(action.from, -action.amount), add(action.to, action.amount)]);
}

function applied(rows: Rows, action: Action): Rows {
  if ('id' in action) {
    const others = rows.filter(({ id }) => id !== action.id);
    return action.put ? [...others, { id: action.id, value: action.put }] : others;
  }
  return rows.map(({ id, value }) => {
    const gain = action.amount * (Number(id === action.to) - Number(id === action.from));
    return { id, value: { ...value, balance: value.balance + gain } };
  });
}

const isTaken = (rows: Rows, action: Action) =>
  'id' in action &&
  rows.some(
    ({ id, value }) => id !== action.id && value.email && value.email === action.put?.email,
  );

class Model {
  lost = 0;
  readonly #slow: SlowSite;
  readonly #prng: Prng;
  readonly #etcd: Etcd;
  #rows: Rows = [];
  /** The arrays of this round, and the checks that wait for them. */
  #history: { revision: number; rows: Rows }[] = [];
  readonly #checks: (() => void)[] = [];
  #endMs = 0;

  constructor(slow: SlowSite, seed: number) {
    this.#slow = slow;
    this.#prng = seededPrng(seed);
    this.#etcd = slow.site.client();
  }

  async run(): Promise<void> {
    const db = records(this.#etcd);
    for (const id of BANKS) {
      const value = { email: id, town: 'a', balance: 100, until: undefined };
      await db.create(accounts, id, value);
      this.#rows.push({ id, value });
    }
    for (let round = 0; round < 4; round++) {
      await this.#round(round === 1);
      const banks = (await db.list(accounts, { prefix: 'bank' })).records;
      expect(banks.reduce((sum, { value }) => sum + value.balance, 0)).toBe(300);
      if (round === 2) this.#slow.deploy();
      await this.#slow.sleep(this.#endMs - Date.now() + 1);
      this.#rows = this.#rows.filter(({ value }) => (value.until ?? Infinity) > Date.now());
    }
  }

  async #round(isUndone: boolean): Promise<void> {
    const etcd = this.#etcd;
    const before = this.#rows;
    this.#endMs = Date.now() + ROUND_MS;
    this.#history = [{ revision: 0, rows: before }];
    await etcd.delete().prefix('log/');
    const { revision: start } = await etcd.getAll().response();
    await etcd.delete().prefix('accounts/by-balance/');
    await etcd.put('accounts/by-balance/stale', 'bank1');
    const reindexed = reindexAll(this.#client().db, accounts);
    await Promise.all([
      ...[0, 1, 2, 3].map((writer) => this.#write(writer)),
      this.#read(['email', 'town']),
      reindexed.then(() => this.#read(['balance'])),
    ]);
    expect(await reindexed).toEqual({ duplicates: [], invalid: [] });
    const { kvs, revision } = await etcd.getAll().prefix('log/').sort('Mod', 'Ascend').response();
    for (const kv of kvs) {
      expect(isTaken(this.#rows, kv.json())).toBe(false);
      this.#rows = applied(this.#rows, kv.json());
      this.#history.push({ revision: kv.modRevision, rows: this.#rows });
    }
    if (isUndone) {
      const pages: (readonly Step[])[] = [];
      const span = { first: start + 1, last: revision };
      await planUndo(etcd, keysWith(utf8('accounts/')), [span], { pages, progress: () => {} });
      this.#rows = before;
      this.#history.push({ revision: await write(etcd, pages.flat()), rows: before });
    }
    await this.#read(['email', 'town', 'balance']);
    for (const check of this.#checks.splice(0)) check();
    // Queries would not show a stale key, or a deadline that is too late.
    const entries = this.#rows.flatMap(({ id, value }) =>
      Object.values(PARTS).flatMap((partsOf) =>
        partsOf(value)[0] === undefined ? [] : `${id} ${value.until}`,
      ),
    );
    const stored = await etcd.getAll().prefix('accounts/by-').withDeadlines().kvs();
    expect(stored.map((kv) => `${kv.string()} ${kv.expiresAt}`).sort()).toEqual(entries.sort());
  }

  async #write(writer: number): Promise<void> {
    for (let step = 0; step < 6; step++) {
      const account = {
        email: this.#one([undefined, ...TEXTS]),
        town: this.#one([undefined, 'a', 'a', ...TEXTS]),
        balance: this.#one(NUMBERS),
        until: this.#one([undefined, this.#endMs, this.#endMs + ROUND_MS]),
      };
      const put = { id: this.#one(TEXTS), put: this.#one([account, account, account, null]) };
      const transfer = { from: this.#one(BANKS), to: this.#one(BANKS), amount: this.#one(NUMBERS) };
      const action = this.#one([put, put, transfer]);
      const id = `${writer}.${step}`;
      // Without idempotency keys, a lost response ends the call with an unknown outcome.
      const { db, revisions } = this.#client(writer > 0);
      const error = await db
        .transact((tx) => perform(tx, action).then(() => tx.create(log, id, action)))
        .catch((error: unknown) => error);
      if (writer === 0 && error instanceof EtcdError && error.outcome === 'unknown') continue;
      expect(await this.#etcd.get(`log/id/${id}`).exists()).toBe(!error);
      if (!error) continue;
      expect(error).toBeInstanceOf(EtcdTakenError);
      this.#checks.push(() =>
        expect(revisions.some((each) => isTaken(this.#at(each), action))).toBe(true),
      );
    }
  }

  async #read(indexes: (keyof typeof PARTS)[]): Promise<void> {
    for (let step = 0; step < 4; step++) {
      await this.#list(this.#one([undefined, ...indexes, ...indexes]));
      const { db, revisions } = this.#client();
      const email = this.#one(TEXTS);
      const found = await db.find(accounts, 'email', email);
      this.#checks.push(() =>
        expect(found).toEqual(
          this.#at(revisions[0]).find(({ value }) => value.email === email) ?? null,
        ),
      );
    }
  }

  async #list(index: keyof typeof PARTS | undefined): Promise<void> {
    const equal = index === 'town' ? this.#one([[], ['a']]) : [];
    const isNumber = index === 'balance' || equal.length > 0;
    const name = this.#one(['gt', 'gte', 'lt', 'lte', isNumber ? 'gt' : 'prefix']);
    const bounds = this.#one([{}, { [name]: this.#one<unknown>(isNumber ? NUMBERS : TEXTS) }]);
    const [reverse, limit] = [this.#one([false, true]), this.#one([2, 5, 100])];
    const partsOf = ({ id, value }: Row<Account>): unknown[] => [
      ...(index ? PARTS[index](value) : []),
      // A page continues after a unique value, whichever record has it by then.
      index === 'email' ? '' : id,
    ];
    const order = (a: Row<Account>, b: Row<Account>) =>
      (reverse ? -1 : 1) * compareParts(partsOf(a), partsOf(b));
    const matches = (parts: unknown[]) =>
      !parts.includes(undefined) &&
      equal.every((part) => part === parts[0]) &&
      isWithin(parts[equal.length], bounds);
    const seen: Rows = [];
    let cursor: string | null = null;
    do {
      const { db, revisions } = this.#client();
      const query: object = { index, equal, ...bounds, reverse, limit, cursor };
      const page = await db.list(accounts, query);
      const last = seen.at(-1);
      this.#checks.push(() => {
        const rest = this.#at(revisions[0])
          .filter((row) => matches(partsOf(row)) && (!last || order(last, row) < 0))
          .sort(order);
        expect(page.records, JSON.stringify(query)).toEqual(
          page.cursor ? rest.slice(0, limit) : rest,
        );
      });
      seen.push(...page.records);
      cursor = page.cursor;
    } while (cursor);
  }

  /** A client that loses a tenth of its responses, and the revisions of the others. */
  #client(idempotency = true): { db: Records; revisions: number[] } {
    const { site } = this.#slow;
    const revisions: number[] = [];
    const fetch: Site['binding']['fetch'] = async (url, init) => {
      await this.#slow.sleep(this.#one([1, 10, 80]));
      const response = await site.binding.fetch(url, init);
      const text = await response.text();
      if (this.#prng.next() < 0.1) {
        this.lost++;
        throw new TypeError('terminated');
      }
      if (response.ok) revisions.push(Number(JSON.parse(text).header.revision));
      return new Response(text, response);
    };
    return { db: records(site.client({ binding: { fetch }, idempotency })), revisions };
  }

  #at(wanted = -1): Rows {
    return must(
      this.#history.findLast(({ revision }) => revision <= wanted),
      'a revision',
    ).rows;
  }

  #one<T>(of: readonly T[]): T {
    return of[intBetween(this.#prng, 0, of.length - 1)] as T;
  }
}

const seeds = Array.from(
  { length: Number(process.env['RECORDS_SEEDS'] ?? cases(10)) },
  (_, i) => i + 1,
);

it.each(seeds)('seed %i: each query matches an array, and transfers keep their sum', (seed) =>
  SlowSite.run(release, { members: seed % 2 ? 1 : 3, conditions: { seed } }, async (slow) => {
    const model = new Model(slow, seed);
    await model.run();
    expect(model.lost).toBeGreaterThan(10);
  }),
);
