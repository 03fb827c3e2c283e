import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { describe, expect, it, vi } from 'vitest';
import { Guarded, READWRITE, refusalOf } from '../../../../test/support/state/auth.ts';
import { ops, put, Single } from '../../../../test/support/state/single.ts';
import { NOBODY } from '../../../shared/api/auth/caller.ts';
import {
  HistoryRequestSchema,
  type HistoryResponse,
  type KeyChange,
} from '../../../shared/api/gen/history_pb.ts';
import { must } from '../../../shared/lib/assert.ts';
import { textOf, utf8 } from '../../../shared/lib/bytes.ts';
import { intBetween, type Prng, seededPrng } from '../../../shared/lib/prng.ts';
import { runWhole } from '../../../shared/lib/sliced.ts';

// Limits so small that pages, rows and walks end everywhere.
vi.mock('../../../shared/config.ts', async (original) => {
  const config = await original<typeof import('../../../shared/config.ts')>();
  const limits = { ...config.limits, historyRowBytes: 150, historyCacheRowsMax: 2 };
  return { ...config, limits };
});
vi.mock('../../../shared/config/history.ts', () => ({
  historyLimits: {
    changesMax: 4,
    pageBytes: 60,
    pageBytesMax: 80,
    changeBytes: 10,
    scanBytesMax: 200,
    stepsMax: 2,
  },
}));

const KEYS = ['a', 'a/1', 'a/2', 'b', 'b/1', 'c'];
const RANGES: readonly (readonly [key: string, rangeEnd: string])[] = [
  ...KEYS.map((key) => [key, ''] as const),
  ['a', 'b'],
  ['a/1', 'b/1'],
  ['b', '\0'],
];

function isInside(name: string, [key, rangeEnd]: readonly [string, string]): boolean {
  return rangeEnd === '' ? name === key : name >= key && (rangeEnd === '\0' || name < rangeEnd);
}

type Fields = Omit<MessageInitShape<typeof HistoryRequestSchema>, 'key' | 'rangeEnd' | '$typeName'>;

function list(member: Single, key: string, rangeEnd: string, fields: Fields): HistoryResponse {
  const request = { ...fields, key: utf8(key), rangeEnd: utf8(rangeEnd) };
  return runWhole(member.machine.reads.history(create(HistoryRequestSchema, request), NOBODY)());
}

/** `7 a old -> new`, with `-` for no key. */
function brief({ kv, prevKv }: KeyChange): string {
  const { key, value, modRevision, version } = must(kv, 'the key');
  const now = version === 0n ? '-' : textOf(value);
  return `${modRevision} ${textOf(key)} ${prevKv ? textOf(prevKv.value) : '-'} -> ${now}`;
}

/** All pages of a list. */
function all(member: Single, key: string, rangeEnd: string, fields: Fields = {}): string[] {
  const found: string[] = [];
  let next: Fields = fields;
  for (let pages = 0; pages < 10_000; pages++) {
    const { changes, nextRevision, more } = list(member, key, rangeEnd, { ...fields, ...next });
    found.push(...changes.map(brief));
    if (more) {
      const last = must(changes.at(-1)?.kv, 'a part of a revision');
      next = { maxRevision: last.modRevision, afterKey: last.key };
    } else if (nextRevision > 0n) {
      next = { maxRevision: nextRevision };
      expect(changes.at(-1)?.kv?.modRevision ?? nextRevision + 1n).toBeGreaterThan(nextRevision);
    } else return found;
  }
  throw new Error('the pages have no end');
}

/** Every change in order: neither packed nor linked. */
class Model {
  readonly changes: { revision: number; key: string; old: string; now: string }[] = [];
  readonly #live = new Map<string, string>();
  revision = 1;
  compactRevision = 0;

  /** Writes the keys as one revision; null deletes. */
  write(values: readonly (readonly [key: string, value: string | null])[]): void {
    const changed = values.filter(([key, value]) => value !== null || this.#live.has(key));
    if (changed.length > 0) this.revision++;
    for (const [key, value] of changed) {
      const old = this.#live.get(key) ?? '-';
      this.changes.push({ revision: this.revision, key, old, now: value ?? '-' });
      if (value === null) this.#live.delete(key);
      else this.#live.set(key, value);
    }
  }

  list(range: readonly [string, string], min: number, max: number): string[] {
    const oldest = Math.max(min, this.compactRevision);
    return this.changes
      .filter(({ revision: at, key }) => at >= oldest && at <= max && isInside(key, range))
      .map(({ revision: at, key: name, old, now }) => {
        const isKnown = at > this.compactRevision;
        return `${at} ${name} ${isKnown ? old : '-'} -> ${now}`;
      })
      .reverse();
  }
}

class Life {
  readonly member = new Single();
  readonly model = new Model();
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  pick<T>(items: readonly T[]): T {
    return must(items[intBetween(this.#prng, 0, items.length - 1)], 'an item');
  }

  value(): string {
    return 'v'.repeat(intBetween(this.#prng, 1, this.#prng.next() < 0.1 ? 120 : 9));
  }

  step(): void {
    const { member, model } = this;
    const chance = this.#prng.next();
    if (chance < 0.5) {
      const [key, value] = [this.pick(KEYS), this.value()];
      member.put(key, value);
      model.write([[key, value]]);
    } else if (chance < 0.65) {
      const range = this.pick(RANGES);
      member.delete(...range);
      const gone = KEYS.filter((key) => isInside(key, range));
      model.write(gone.map((name) => [name, null]));
    } else if (chance < 0.8) {
      const keys = KEYS.filter(() => this.#prng.next() < 0.6);
      const puts = keys.map((key) => [key, this.value()] as const);
      member.txn({ success: puts.map(([key, value]) => ops.put(key, value)) });
      model.write(puts);
    } else if (chance < 0.9) member.machine.flush();
    else if (chance < 0.95) while (member.machine.compactSlice() && this.#prng.next() < 0.9);
    else if (chance < 0.98) this.compact();
  }

  compact(): void {
    const { member, model } = this;
    const revision = intBetween(this.#prng, Math.max(model.compactRevision, 1), model.revision);
    if (revision === model.compactRevision) return;
    member.compact(revision);
    model.compactRevision = revision;
  }
}

describe('the history of keys', () => {
  it('is the same as in a list of all changes', () => {
    for (let seed = 1; seed <= 25; seed++) {
      const prng = seededPrng(seed);
      const life = new Life(prng);
      const { member, model } = life;
      for (let step = 0; step < 120; step++) {
        life.step();
        if (step % 6 !== 0) continue;
        const range = life.pick(RANGES);
        const min = prng.next() < 0.5 ? 0 : intBetween(prng, 0, model.revision);
        const max = prng.next() < 0.5 ? 0 : intBetween(prng, 1, model.revision);
        const fields = {
          minRevision: BigInt(min),
          maxRevision: BigInt(max),
          limit: BigInt(intBetween(prng, 0, 5)),
        };
        const expected = model.list(range, min, max || model.revision);
        expect(all(member, ...range, fields), `seed ${seed}, step ${step}`).toEqual(expected);
      }
    }
  });

  const page = (
    member: Single,
    fields: Fields,
    range: readonly [string, string] = ['\0', '\0'],
  ) => {
    const { changes, ...rest } = list(member, ...range, fields);
    return { ...rest, changes: changes.map(brief) };
  };

  it('has whole revisions in a page, and parts of one only if it is too large', () => {
    const member = new Single();
    const letters = [...'abcdefghij'];
    member.put('a', '1');
    member.txn({ success: letters.slice(0, 3).map((key) => ops.put(key, '2')) });
    member.txn({ success: letters.map((key) => ops.put(key, '3')) });
    member.put('a', '4');
    expect(page(member, { limit: 1n })).toMatchObject({
      changes: ['5 a 3 -> 4'],
      nextRevision: 4n,
    });
    expect(page(member, {})).toMatchObject({
      changes: ['5 a 3 -> 4'],
      nextRevision: 4n,
      more: false,
    });
    const part = page(member, { maxRevision: 4n });
    expect(part.changes).toEqual(['j', 'i', 'h', 'g', 'f', 'e'].map((key) => `4 ${key} - -> 3`));
    expect(part).toMatchObject({ nextRevision: 3n, more: true });
    expect(page(member, { maxRevision: 4n, afterKey: utf8('e') })).toMatchObject({
      changes: ['4 d - -> 3', '4 c 2 -> 3', '4 b 2 -> 3', '4 a 2 -> 3'],
      nextRevision: 3n,
      more: false,
    });
    expect(page(member, { maxRevision: 3n, limit: 1n })).toMatchObject({
      changes: ['3 c - -> 2', '3 b - -> 2', '3 a 1 -> 2'],
      nextRevision: 2n,
    });
  });

  it('ends a page after a bounded part of the history, even without a change', () => {
    const member = new Single();
    member.put('a', '1');
    for (let i = 0; i < 100; i++) member.put('b', 'x'.repeat(20));
    const { changes, nextRevision } = page(member, {}, ['a', 'b']);
    expect(changes).toEqual([]);
    expect(Number(nextRevision)).toBeGreaterThan(80);
    // A single key needs no search.
    expect(page(member, {}, ['a', ''])).toMatchObject({
      changes: ['2 a - -> 1'],
      nextRevision: 0n,
    });
  });

  it('omits only the values for keys_only', () => {
    const member = new Single();
    member.put('a', '1');
    member.put('a', '2');
    const [change] = list(member, 'a', '', { keysOnly: true }).changes;
    expect(change?.kv).toMatchObject({ modRevision: 3n, version: 2n, value: new Uint8Array() });
    expect(change?.prevKv).toMatchObject({ modRevision: 2n, value: new Uint8Array() });
  });

  it('ends at the compact revision without an error', () => {
    const member = new Single();
    for (const value of '123') member.put('a', value);
    expect(page(member, {}).compactRevision).toBe(0n);
    member.compact(3);
    const expected = {
      changes: ['4 a 2 -> 3', '3 a - -> 2'],
      nextRevision: 0n,
      compactRevision: 3n,
    };
    expect(page(member, {})).toMatchObject(expected);
    expect(page(member, { maxRevision: 2n })).toMatchObject({ ...expected, changes: [] });
  });

  it('has a deletion at the compact revision, whatever rows are left', () => {
    const member = new Single();
    member.put('a', '1');
    member.delete('a');
    member.compact(3);
    const expected = ['3 a - -> -'];
    expect(page(member, {}, ['a', '']).changes).toEqual(expected);
    while (member.machine.compactSlice());
    expect(page(member, {}, ['a', '']).changes).toEqual(expected);
    member.put('a', '2');
    expect(page(member, {}, ['a', '']).changes).toEqual(['4 a - -> 2', ...expected]);
    expect(page(member, {}).changes).toEqual(['4 a - -> 2', ...expected]);
  });

  it('has the time and the user of each change, and only keys that the caller may read', () => {
    const member = new Guarded();
    // The members do not keep times before all of them can.
    member.put('a', '0');
    member.enableFeatures();
    member.enable({ ann: [['writer', READWRITE, 'a', 'b']] });
    const ann = member.as('ann');
    member.give({ case: 'put', value: put('a', '1') }, ann, 5_000);
    const from = (key: string, rangeEnd = '') => {
      const request = create(HistoryRequestSchema, { key: utf8(key), rangeEnd: utf8(rangeEnd) });
      return runWhole(member.machine.reads.history(request, ann)()).changes;
    };
    for (const changes of [from('a'), from('a', 'b')]) {
      expect(changes).toMatchObject([
        { timeMs: 5_000n, user: 'ann' },
        { timeMs: 0n, user: '' },
      ]);
    }
    expect(refusalOf(() => from('a', 'c'))).toBe('etcdserver: permission denied');
    expect(refusalOf(() => from('b'))).toBe('etcdserver: permission denied');
  });

  it('continues only behind a key of the requested range', () => {
    const member = new Single();
    member.txn({ success: [...'abcdefghij'].map((key) => ops.put(key, '1')) });
    const behind = (afterKey: string) =>
      page(member, { maxRevision: 2n, afterKey: utf8(afterKey) }, ['c', 'i']).changes;
    expect(behind('d')).toEqual(['2 c - -> 1']);
    // The response to these would tell whether they changed together with the others.
    for (const other of ['b', 'j', 'x', 'cc']) expect(behind(other)).toEqual([]);
  });

  it('rejects a future revision, as ranges do', () => {
    const member = new Single();
    expect(() => page(member, { maxRevision: 2n })).toThrow('is a future revision');
    expect(page(member, { maxRevision: 1n, minRevision: 9n }).changes).toEqual([]);
    expect(page(member, { maxRevision: -1n, limit: -1n }).changes).toEqual([]);
  });
});

it.each([
  ['a flush', (member: Single) => member.machine.flush()],
  ['a compaction', (member: Single) => member.compact(4)],
])('lists each change once, although %s runs in a pause', (_, interrupt) => {
  const member = new Single();
  for (const value of '123') member.put('a', value);
  vi.spyOn(member.machine.budget, 'isSpent', 'get').mockReturnValue(true);
  const request = create(HistoryRequestSchema, { key: utf8('a'), rangeEnd: utf8('b') });
  const listing = member.machine.reads.history(request, NOBODY)();
  expect(listing.next().done).toBe(false);
  interrupt(member);
  expect(runWhole(listing)).toEqual(list(member, 'a', 'b', {}));
});
