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
  records,
  type Transaction,
} from '../../src/client/records/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng, seededPrng } from '../../src/shared/lib/prng.ts';
import { cases } from '../support/cases.ts';
import { allSteps, reindexAll } from '../support/client/records.ts';
import {
  type Account,
  accounts,
  aliveAt,
  applied,
  type Entry,
  entriesOf,
  INDEXES,
  type IndexName,
  isTaken,
  listed,
  perform,
  type Query,
  type Rows,
} from '../support/client/records_model.ts';
import { releaseOf, type Site } from '../support/testing/site.ts';
import { SlowSite } from '../support/testing/slow_site.ts';

/**
 * Writers, steps, readers and `reindex` run together, and lose responses while records expire. Each
 * transaction also writes to a log, which tells whether and when it took effect. The model replays
 * the writes on an array in that order. What a call has read, returned or thrown must match the
 * array of its revision. One round is undone.
 */

const release = await releaseOf();

/** The records that each transaction has listed before its action. */
const log = collection<Rows>('log');

const TEXTS = ['a', 'a/b', 'a b', 'a ', 'a !', 'ü', '\uffff', '😀'];
const NUMBERS = [-10, -0.5, 0, 0.25, 9, 100];
/** Only transfers change these accounts. */
const BANKS = ['bank1', 'bank2', 'bank3'];
const TAGS = [[], ['a'], ['a', 'ü'], ['a b', 'a', '😀']];
const READY = ['email', 'town', 'tag'] as const;
const ROUND_MS = 300_000;

/** When a call has begun and ended. */
type Span = readonly [startMs: number, endMs: number];

/** A write that has taken effect. It checks what it has read, and returns the next array. */
interface Commit {
  readonly revision: number;
  apply(rows: Rows): Rows;
}

/** A call takes effect at one time, and a round has one deadline within it. */
const viewsOf = (rows: Rows, span: Span) => span.map((ms) => aliveAt(rows, ms));

/** It moves a record forward in the index of tags. */
const raised = (old: Account): Account => ({ ...old, balance: old.balance + 1 });

const ownerOf = (rows: Rows, email: string) =>
  rows.find(({ value }) => value.email === email) ?? null;

/** A step cannot write to the log, so its request tells which accounts it has taken. */
function writtenBy(request: string): string[] {
  const keys = request.matchAll(/"request_?(?:put|delete_?range)":\{"key":"(.*?)"/gi);
  return [...keys].flatMap(([, key = '']) =>
    Buffer.from(key, 'base64').toString().split('accounts/id/').slice(1),
  );
}

class Model {
  lost = 0;
  changed = 0;
  readonly #slow: SlowSite;
  readonly #prng: Prng;
  readonly #etcd: Etcd;
  #rows: Rows = [];
  /** The arrays of this round, and the checks that wait for them. */
  #history: { revision: number; rows: Rows }[] = [];
  readonly #checks: (() => void)[] = [];
  readonly #commits: Commit[] = [];
  #endMs = 0;
  #soonMs: number | undefined;

  constructor(slow: SlowSite, seed: number) {
    this.#slow = slow;
    this.#prng = seededPrng(seed);
    this.#etcd = slow.site.client();
  }

  async run(): Promise<void> {
    const db = records(this.#etcd);
    for (const id of BANKS) {
      const value = { email: id, town: 'a', tags: [], balance: 100, until: undefined };
      await db.create(accounts, id, value);
      this.#rows.push({ id, value });
    }
    for (let round = 0; round < 4; round++) {
      await this.#round(round === 1);
      const banks = (await db.list(accounts, { prefix: 'bank' })).records;
      expect(banks.reduce((sum, { value }) => sum + value.balance, 0)).toBe(300);
      if (round === 2) this.#slow.deploy();
      await this.#slow.sleep(this.#endMs - Date.now() + 1);
      this.#rows = aliveAt(this.#rows, Date.now());
    }
  }

  async #round(isUndone: boolean): Promise<void> {
    const etcd = this.#etcd;
    const before = this.#rows;
    this.#endMs = Date.now() + ROUND_MS;
    this.#history = [{ revision: 0, rows: before }];
    // The store still has the records that have expired since the last round.
    await this.#inspect(READY);
    this.#soonMs = isUndone ? undefined : Date.now() + 1_000;
    await etcd.delete().prefix('log/');
    const { revision: start } = await etcd.getAll().response();
    await etcd.delete().prefix('accounts/by-balance/');
    await etcd.put('accounts/by-balance/stale', 'bank1');
    const reindexed = reindexAll(this.#client().db, accounts);
    await Promise.all([
      ...[0, 1, 2, 3].map((writer) => this.#write(writer)),
      this.#steps(false).then(() => this.#steps(true)),
      this.#read(READY),
      reindexed.then(() => this.#read(['balance'])),
    ]);
    expect(await reindexed).toEqual({ duplicates: [], invalid: [] });
    for (const { revision, apply } of this.#commits
      .splice(0)
      .sort((a, b) => a.revision - b.revision)) {
      this.#rows = apply(this.#rows);
      this.#history.push({ revision, rows: this.#rows });
    }
    if (isUndone) {
      const { revision } = await etcd.get('log').response();
      const pages: (readonly Step[])[] = [];
      const span = { first: start + 1, last: revision };
      await planUndo(etcd, keysWith(utf8('accounts/')), [span], { pages, progress: () => {} });
      this.#rows = before;
      this.#history.push({ revision: await write(etcd, pages.flat()), rows: before });
    }
    await this.#read(INDEXES);
    for (const check of this.#checks.splice(0)) check();
    // Queries would not show a stale key, or a deadline that is too late.
    const entries = INDEXES.flatMap((index) =>
      listed(aliveAt(this.#rows, Date.now()), { index }),
    ).map(({ id, value }) => `${id} ${value.until}`);
    const stored = await etcd.getAll().prefix('accounts/by-').withDeadlines().kvs();
    expect(stored.map((kv) => `${kv.string()} ${kv.expiresAt}`).sort()).toEqual(entries.sort());
  }

  async #write(writer: number): Promise<void> {
    for (let step = 0; step < 6; step++) {
      const account = {
        email: this.#one([undefined, ...TEXTS]),
        town: this.#one([undefined, 'a', 'a', ...TEXTS]),
        tags: this.#one(TAGS),
        balance: this.#one(NUMBERS),
        until: this.#one([undefined, this.#soonMs, this.#endMs, this.#endMs + ROUND_MS]),
      };
      const put = { id: this.#one(TEXTS), put: this.#one([account, account, account, null]) };
      const transfer = { from: this.#one(BANKS), to: this.#one(BANKS), amount: this.#one(NUMBERS) };
      const action = this.#one([put, put, transfer]);
      const id = `${writer}.${step}`;
      const query = this.#one([null, this.#query(READY)]);
      // Without idempotency keys, a lost response ends the call with an unknown outcome.
      const { db, end } = this.#client(writer > 0);
      const error = await db
        .transact(async (tx) => {
          const seen = query ? (await tx.list(accounts, query as object)).records : [];
          await perform(tx, action);
          await tx.create(log, id, seen);
        })
        .catch((error: unknown) => error);
      const { span, views } = end();
      const kv = await this.#etcd.get(`log/id/${id}`).kv();
      const apply = (rows: Rows) => {
        const allowed = viewsOf(rows, span).filter((view) => !isTaken(view, action));
        expect(allowed.map((view) => (query ? listed(view, query) : []))).toContainEqual(
          kv?.json(),
        );
        return applied(rows, action);
      };
      if (kv) this.#commits.push({ revision: kv.modRevision, apply });
      if (writer === 0 && error instanceof EtcdError && error.outcome === 'unknown') continue;
      expect(kv !== null).toBe(!error);
      if (!error) continue;
      expect(error).toBeInstanceOf(EtcdTakenError);
      this.#checks.push(() => expect(views().some((view) => isTaken(view, action))).toBe(true));
    }
  }

  async #steps(deletes: boolean): Promise<void> {
    await this.#slow.sleep(this.#one([300, 1_000]));
    const query = { ...this.#selection('tag'), reverse: this.#one([false, true]), limit: 2 };
    const isSelected = (rows: Rows, id: string) =>
      entriesOf(rows, query).some(({ row }) => row.id === id);
    const taken: string[] = [];
    const reached: number[] = [];
    await allSteps(async (cursor) => {
      const { db, end, revisions, written } = this.#client();
      const options: object = { ...query, cursor };
      const step = await (deletes
        ? db.deleteMany(accounts, options)
        : db.updateMany(accounts, options, raised));
      const { span } = end();
      expect(written).toHaveLength(step.count);
      const change = (rows: Rows, id: string) => {
        expect(isSelected(aliveAt(rows, span[0]), id)).toBe(true);
        const { value } = must(
          rows.find((row) => row.id === id),
          'a record',
        );
        return applied(rows, { id, put: deletes ? null : raised(value) });
      };
      this.#commits.push({
        revision: revisions.at(-1) ?? 0,
        apply: (rows) => written.reduce(change, rows),
      });
      taken.push(...written);
      reached.push(...revisions);
      return step;
    });
    if (!deletes) expect(taken).toEqual([...new Set(taken)]);
    this.changed += taken.length;
    const endMs = Date.now();
    this.#checks.push(() => {
      const last = this.#at(reached.at(-1));
      const untouched = this.#at(reached[0]).filter((row) => last.includes(row));
      expect(listed(aliveAt(untouched, endMs), query)).toEqual([]);
    });
  }

  async #read(indexes: readonly IndexName[]): Promise<void> {
    for (let step = 0; step < 4; step++) {
      await this.#inspect(indexes);
      await this.#list(this.#query(indexes));
      const [email, selection] = [
        this.#one(TEXTS),
        this.#selection(this.#one([undefined, ...READY])),
      ];
      await this.#expect(
        (db) => db.find(accounts, 'email', email),
        (rows) => ownerOf(rows, email),
      );
      await this.#expect(
        (db) => db.count(accounts, selection as object),
        (rows) => listed(rows, selection).length,
      );
    }
  }

  /** A function that only reads, or that throws. */
  #inspect(indexes: readonly IndexName[]): Promise<void> {
    const [id, email, query] = [this.#one(TEXTS), this.#one(TEXTS), this.#query(indexes)];
    const ending = this.#one(['returns', 'throws', 'creates and throws']);
    const work = async (tx: Transaction) => {
      const seen = [
        await tx.find(accounts, 'email', email),
        (await tx.list(accounts, query as object)).records,
        await tx.get(accounts, email),
      ];
      if (ending === 'returns') return seen;
      if (ending !== 'throws') await tx.create(accounts, id, { tags: [] } as never);
      throw seen;
    };
    return this.#expect(
      (db) =>
        db.transact(work).catch((error) => (error instanceof EtcdTakenError ? 'taken' : error)),
      (rows) => {
        const get = (id: string) => rows.find((row) => row.id === id)?.value ?? null;
        if (ending === 'creates and throws' && get(id)) return 'taken';
        return [ownerOf(rows, email), listed(rows, query), get(email)];
      },
    );
  }

  async #expect(call: (db: Records) => Promise<unknown>, model: (rows: Rows) => unknown) {
    const { db, end } = this.#client();
    const result = await call(db);
    const { views } = end();
    this.#checks.push(() => expect(views().map(model)).toContainEqual(result));
  }

  async #list(query: Query): Promise<void> {
    let last: Entry | undefined;
    let cursor: string | null = null;
    do {
      const { db, end, revisions } = this.#client();
      const options: object = { ...query, cursor };
      const page = await db.list(accounts, options);
      const { span } = end();
      this.#checks.push(() => {
        const pages = viewsOf(this.#at(revisions[0]), span).map((rows) =>
          entriesOf(rows, query, last).slice(0, page.cursor ? query.limit : undefined),
        );
        const texts = pages.map((entries) => JSON.stringify(entries.map(({ row }) => row)));
        expect(texts, JSON.stringify(options)).toContain(JSON.stringify(page.records));
        last = pages[texts.indexOf(JSON.stringify(page.records))]?.at(-1);
      });
      cursor = page.cursor;
    } while (cursor);
  }

  #selection(index: IndexName | undefined): Query {
    const equal = index === 'town' || index === 'tag' ? this.#one([[], ['a']]) : [];
    const isNumber = index === 'balance' || equal.length > 0;
    const name = this.#one(['gt', 'gte', 'lt', 'lte', isNumber ? 'gt' : 'prefix']);
    const bounds = this.#one([{}, { [name]: this.#one<unknown>(isNumber ? NUMBERS : TEXTS) }]);
    return { index, equal, ...bounds };
  }

  #query(indexes: readonly IndexName[]): Query {
    const selection = this.#selection(this.#one([undefined, ...indexes, ...indexes]));
    return { ...selection, reverse: this.#one([false, true]), limit: this.#one([2, 5, undefined]) };
  }

  /** A client for one call, which loses a tenth of its responses. */
  #client(idempotency = true) {
    const { site } = this.#slow;
    const startMs = Date.now();
    /** The revisions of the responses that have arrived, and the accounts that were written. */
    const revisions: number[] = [];
    const written: string[] = [];
    const fetch: Site['binding']['fetch'] = async (url, init) => {
      await this.#slow.sleep(this.#one([1, 10, 80]));
      const response = await site.binding.fetch(url, init);
      const text = await response.text();
      if (this.#prng.next() < 0.1) {
        this.lost++;
        throw new TypeError('terminated');
      }
      const { header, succeeded } = JSON.parse(text);
      if (response.ok) revisions.push(Number(header.revision));
      if (succeeded && written.length === 0) written.push(...writtenBy(`${init?.body}`));
      return new Response(text, response);
    };
    const end = () => {
      const span: Span = [startMs, Date.now()];
      return { span, views: () => revisions.flatMap((each) => viewsOf(this.#at(each), span)) };
    };
    const etcd = site.client({ binding: { fetch }, idempotency, timeoutMs: 60_000 });
    return { db: records(etcd), end, revisions, written };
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

const run = (seed: number) =>
  SlowSite.run(release, { members: seed % 2 ? 1 : 3, conditions: { seed } }, async (slow) => {
    const model = new Model(slow, seed);
    await model.run();
    expect(model.changed).toBeGreaterThan(0);
    expect(model.lost).toBeGreaterThan(10);
  });

// test/mutants names this test.
it('each result of seed 1 fits one order of the writes', () => run(1));

const length = Number(process.env['RECORDS_SEEDS'] ?? cases(10)) - 1;
it.each(Array.from({ length }, (_, i) => i + 2))('and so does each of seed %i', run);
