import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { historyKey } from '../../src/server/state/mvcc/version_codec.ts';
import { MemoryTableStore } from '../../src/server/state/store/memory_store.ts';
import {
  ALL_ROWS,
  type KeyRange,
  type Row,
  TABLES,
  type TableStore,
} from '../../src/server/state/store/table_store.ts';
import { compareBytes, EMPTY_BYTES, utf8 } from '../../src/shared/lib/bytes.ts';
import { inScratch, type Scratch } from './scratch.ts';

const ALL: KeyRange = { start: EMPTY_BYTES, end: null };

/**
 * Few different bytes, so that keys collide and are prefixes of each other; 0 and 255 are the
 * extremes.
 */
const key = fc
  .array(fc.constantFrom(0, 1, 97, 255), { maxLength: 4 })
  .map((list) => Uint8Array.from(list));
const row: fc.Arbitrary<Row> = fc.record({
  key,
  value: fc.uint8Array({ maxLength: 6 }),
});
const rows = fc.oneof(
  fc.array(row, { maxLength: 4 }),
  // Around the number of rows in one statement.
  fc.array(row, { minLength: 48, maxLength: 120, size: 'max' }),
);
const table = fc.constantFrom(...TABLES.slice(0, 3));
const range: fc.Arbitrary<KeyRange> = fc.record({
  start: key,
  end: fc.oneof(key, fc.constant(null)),
});

/** An operation that runs on both stores; the results must be equal. */
type Operation = (store: TableStore) => unknown;

const operation: fc.Arbitrary<Operation> = fc.oneof(
  fc.tuple(table, key).map(
    ([t, k]): Operation =>
      (store) =>
        store.get(t, k),
  ),
  fc.tuple(table, fc.array(key, { maxLength: 150, size: 'max' })).map(
    ([t, keys]): Operation =>
      (store) =>
        store.getAll(t, keys),
  ),
  fc.tuple(table, range, fc.integer({ min: 0, max: 9 }), fc.boolean()).map(
    ([t, r, limit, reverse]): Operation =>
      (store) =>
        store.scan(t, r, limit, reverse),
  ),
  fc.tuple(table, fc.array(key, { maxLength: 70 }), fc.integer({ min: 0, max: 7 })).map(
    ([t, keys, bytesMax]): Operation =>
      (store) => [store.getAll(t, keys, bytesMax), store.getEnds(t, keys, bytesMax)],
  ),
  fc.tuple(table, range, fc.nat(9), fc.boolean(), fc.integer({ min: 1, max: 60 })).map(
    ([t, ...how]): Operation =>
      (store) =>
        store.scan(t, ...how),
  ),
  fc.tuple(table, range).map(
    ([t, r]): Operation =>
      (store) =>
        [1, 3, ALL_ROWS].map((limit) => store.countFirst(t, r, limit)),
  ),
  {
    weight: 3,
    arbitrary: fc.tuple(table, rows).map(
      ([t, r]): Operation =>
        (store) =>
          store.put(t, r),
    ),
  },
  fc.tuple(table, fc.array(key, { maxLength: 5 })).map(
    ([t, keys]): Operation =>
      (store) =>
        store.delete(t, keys),
  ),
  table.map(
    (t): Operation =>
      (store) =>
        store.clear(t),
  ),
  {
    weight: 2,
    arbitrary: fc.tuple(table, rows).map(
      ([t, r]): Operation =>
        (store) =>
          store.stagePut(t, r),
    ),
  },
  fc.constant((store: TableStore) => store.stageClear()),
  fc.constant((store: TableStore) => store.stageInstall()),
);

/** The contents of a store, as text that is fast to compare. */
function contents(store: TableStore): string {
  const parts = TABLES.map((name) => {
    const found = store.scan(name, ALL, 1_000);
    return `${name} ${store.countFirst(name, ALL, ALL_ROWS).count}: ${found.map((each) => `${each.key}=${each.value}`).join(' ')}`;
  });
  return parts.join('\n');
}

function live(scratch: Scratch, operations: readonly Operation[]): void {
  let sqlite = scratch.store();
  for (const name of TABLES) sqlite.clear(name);
  sqlite.stageClear();
  const memory = new MemoryTableStore();
  operations.forEach((each, at) => {
    expect(each(sqlite)).toEqual(each(memory));
    // A new instance has only the rows, and discards staged data, which no transfer will continue.
    if (at % 5 !== 4) return;
    sqlite = scratch.store();
    memory.stageClear();
  });
  expect(contents(sqlite)).toBe(contents(memory));
  expect(contents(scratch.store())).toBe(contents(memory));
}

describe('the SQLite tables', () => {
  it('behave like the ones in memory', () =>
    inScratch('store-model', (scratch) => {
      fc.assert(
        fc.property(fc.array(operation, { maxLength: 30 }), (list) => live(scratch, list)),
        { numRuns: 100 },
      );
    }));

  it('return the ends of long values', () =>
    inScratch('store-ends', (scratch) => {
      const [sqlite, memory] = [scratch.store(), new MemoryTableStore()];
      const value = Uint8Array.from({ length: 9_000 }, (_, i) => i % 251);
      const keys = [1, 2, 3].map((byte) => Uint8Array.of(byte));
      const long = keys.map((each, i) => ({
        key: each,
        value: value.subarray(i),
      }));
      for (const store of [sqlite, memory]) store.put('kv', long);
      for (const some of [keys, keys.slice(1)]) {
        expect(sqlite.getEnds('kv', some, 8_999)).toEqual(memory.getEnds('kv', some, 8_999));
      }
    }));

  it('order keys by unsigned bytes', () =>
    inScratch('store-order', (scratch) => {
      const store = scratch.store();
      const keys = [[255, 255], [255], [128], [127, 255], [127], [1], [0, 0], [0], []];
      store.put(
        'kv',
        keys.map((list) => ({
          key: Uint8Array.from(list),
          value: EMPTY_BYTES,
        })),
      );
      const down = store.scan('kv', ALL, 99, true).map((each) => [...each.key]);
      expect(down).toEqual(keys);
    }));

  it('store a row with the largest value', () =>
    inScratch('store-large', (scratch) => {
      const store = scratch.store();
      const value = new Uint8Array(1_900_000).fill(7);
      store.put('kv', [{ key: utf8('k'), value }]);
      expect(store.get('kv', utf8('k'))?.length).toBe(value.length);
    }));

  it('keep large values by revision, in pages that hold several', () =>
    inScratch('store-values', (scratch) => {
      const store = scratch.store();
      const before = scratch.sql.databaseBytes;
      const places = [2, 3, 70_000, 2 ** 42].flatMap((revision) => {
        return [0, 1, 1_023].map((sub) => historyKey({ revision, sub }));
      });
      const rows = places.map((key, i) => ({
        key,
        value: new Uint8Array(1_300).fill(i),
      }));
      store.put('value', rows.toReversed());
      expect(scratch.sql.databaseBytes - before).toBeLessThanOrEqual(7 * 4_096);
      expect(store.scan('value', ALL, 99)).toEqual(rows);
      const [first, ...others] = places;
      store.delete('value', others.slice(1));
      const found = store.getAll('value', places);
      expect(found).toEqual(rows.map(({ value }, i) => (i < 2 ? value : null)));
      expect(store.get('value', first as Uint8Array)).toEqual(rows[0]?.value);
      expect(store.countFirst('value', ALL, ALL_ROWS).count).toBe(2);
    }));

  it('return bytes that the caller may keep and modify', () =>
    inScratch('store-own', (scratch) => {
      const store = scratch.store();
      store.put('kv', [{ key: utf8('k'), value: utf8('v') }]);
      store.get('kv', utf8('k'))?.fill(0);
      expect(store.get('kv', utf8('k'))).toEqual(utf8('v'));
    }));
});

describe('the number of rows written', () => {
  const many = (count: number): Row[] =>
    Array.from({ length: count }, (_, i) => ({
      key: utf8(`k${i}`),
      value: utf8('v'),
    }));

  it.each([0, 1, 49, 50, 51, 120])('is one for each of %d rows put, new or replaced', (count) =>
    inScratch(`store-cost-${count}`, (scratch) => {
      const store = scratch.store();
      // This creates the table, which costs rows as well.
      store.put('kv', many(1));
      for (let round = 0; round < 2; round++) {
        expect(scratch.rowsWritten(() => store.put('kv', many(count)))).toBe(count);
      }
    }),
  );

  it('is one for each deleted row, and zero for missing ones', () =>
    inScratch('store-cost-delete', (scratch) => {
      const store = scratch.store();
      store.put('kv', many(3));
      const keys = [utf8('k0'), utf8('k2'), utf8('none')];
      expect(scratch.rowsWritten(() => store.delete('kv', keys))).toBe(2);
    }));

  it('is the same for the many rows of a large deletion, which share statements', () =>
    inScratch('store-cost-many', (scratch) => {
      const store = scratch.store();
      const rows = many(150);
      store.put('dead', rows.slice(0, 1));
      expect(scratch.rowsWritten(() => store.put('dead', rows.slice(1)))).toBe(149);
      const keys = rows.map(({ key }) => key);
      expect(store.getAll('dead', keys)).toEqual(rows.map(({ value }) => value));
      expect(scratch.rowsWritten(() => store.delete('dead', keys.slice(1)))).toBe(149);
      expect(store.scan('dead', { start: EMPTY_BYTES, end: null }, 9)).toEqual(rows.slice(0, 1));
    }));

  it('is the same for new neighbours, which share statements, and for keys among others', () =>
    inScratch('store-cost-neighbours', (scratch) => {
      const store = scratch.store();
      const rows = many(300).sort((a, b) => compareBytes(a.key, b.key));
      store.put('kv', rows.slice(0, 1));
      for (const half of [rows.filter((_, i) => i % 2 === 1), rows.filter((_, i) => i % 2 === 0)]) {
        expect(scratch.rowsWritten(() => store.put('kv', half))).toBe(150);
      }
      expect(store.scan('kv', { start: EMPTY_BYTES, end: null }, 301)).toEqual(rows);
    }));

  it('is small and constant for clearing a table or installing a snapshot', () =>
    inScratch('store-cost-drop', (scratch) => {
      const store = scratch.store();
      const clear = () => scratch.rowsWritten(() => store.clear('kv'));
      const install = () => {
        store.stageClear();
        store.stagePut('kv', many(500));
        return scratch.rowsWritten(() => store.stageInstall());
      };
      const empty = clear();
      store.put('kv', many(500));
      expect(clear()).toBe(empty);
      const first = install();
      expect(install()).toBe(first);
      expect(first).toBeLessThan(3 * TABLES.length);
    }));
});

describe('the tables', () => {
  it('are created with their first row', () =>
    inScratch('store-first-row', (scratch) => {
      const store = scratch.store();
      const key = utf8('k');
      expect(store.get('kv', key)).toBeNull();
      expect(store.scan('kv', ALL, 9)).toEqual([]);
      expect(store.countFirst('kv', ALL, ALL_ROWS).count).toBe(0);
      store.put('kv', []);
      store.delete('kv', [key]);
      store.clear('kv');
      expect(scratch.tables('state_')).toEqual([]);
      store.put('lease', [{ key, value: utf8('v') }]);
      expect(scratch.tables('state_')).toEqual(['state_lease_0']);
      expect(scratch.store().get('lease', key)).toEqual(utf8('v'));
      store.clear('lease');
      expect(scratch.tables('state_')).toEqual([]);
    }));

  it('of an earlier release, which created all of them, are used and removed', () =>
    inScratch('store-earlier', (scratch) => {
      for (const name of TABLES) {
        const columns = '(k BLOB PRIMARY KEY, v BLOB NOT NULL) WITHOUT ROWID';
        scratch.sql.run(`CREATE TABLE IF NOT EXISTS state_${name}_0 ${columns}`);
      }
      const key = utf8('k');
      scratch.sql.run('INSERT INTO state_kv_0 VALUES (?, ?)', key, utf8('v'));
      const store = scratch.store();
      expect(store.get('kv', key)).toEqual(utf8('v'));
      store.stagePut('dead', [{ key, value: utf8('1') }]);
      store.stageInstall();
      expect(store.get('kv', key)).toBeNull();
      expect(scratch.tables('state_')).toEqual(['state_dead_1']);
    }));
});

describe('staged tables', () => {
  it('are removed after installation', () =>
    inScratch('store-stage', (scratch) => {
      const store = scratch.store();
      for (let i = 0; i < 3; i++) {
        store.stageClear();
        store.stagePut('kv', [{ key: utf8('k'), value: utf8(`${i}`) }]);
        store.stageInstall();
      }
      expect(scratch.tables('state_')).toEqual(['state_kv_3']);
      expect(scratch.store().get('kv', utf8('k'))).toEqual(utf8('2'));
    }));

  it('of an interrupted snapshot are cleared by the next instance', () =>
    inScratch('store-stage-left', (scratch) => {
      const first = scratch.store();
      first.stageClear();
      first.stagePut('kv', [{ key: utf8('old'), value: utf8('1') }]);
      const next = scratch.store();
      expect(next.get('kv', utf8('old'))).toBeNull();
      next.stageClear();
      next.stagePut('kv', [{ key: utf8('new'), value: utf8('2') }]);
      next.stageInstall();
      expect(next.scan('kv', ALL, 9)).toEqual([{ key: utf8('new'), value: utf8('2') }]);
    }));
});
