import { describe, expect, it } from 'vitest';
import { Single } from '../../../test/support/state/single.ts';
import { must } from '../../shared/lib/assert.ts';
import { BinaryReader, BinaryWriter } from '../../shared/lib/binary.ts';
import { textOf, utf8 } from '../../shared/lib/bytes.ts';
import { isReachable, type Migration, migrateStep } from '../../shared/lib/migration.ts';
import { seededPrng } from '../../shared/lib/prng.ts';
import { META_KEY, readMeta } from './meta.ts';
import { versionedState } from './migrations.ts';
import { ALL_KEYS, keyAfter } from './mvcc/key_range.ts';
import { MemoryTableStore } from './store/memory_store.ts';
import type { Row, TableStore } from './store/table_store.ts';

const ROWS = 7;
const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** Version 3 moves live keys to another table, and puts the length of each key before it. */
const MOVED: Migration<TableStore> = {
  to: 3,
  step: (store) => {
    const rows = store.scan('kv', ALL_KEYS, ROWS);
    const moved = rows.map(({ key, value }) => {
      return { key: new BinaryWriter().bytes(key).finish(), value };
    });
    store.put('v2_kept', moved);
    store.delete(
      'kv',
      rows.map(({ key }) => key),
    );
    return rows.length === 0 ? null : 'moving';
  },
};

/**
 * Version 4 adds a byte before each value, in place. Only the position tells which rows have it.
 */
const PREFIXED: Migration<TableStore> = {
  to: 4,
  step: (store, place) => {
    const start = place === null ? ALL_KEYS.start : Buffer.from(place, 'hex');
    const rows = store.scan('v2_kept', { start, end: null }, ROWS);
    const prefixed = rows.map(({ key, value }) => {
      return { key, value: new BinaryWriter().varint(9).raw(value).finish() };
    });
    store.put('v2_kept', prefixed);
    const last = rows.at(-1);
    return last === undefined ? null : hexOf(keyAfter(last.key));
  },
};

const MIGRATIONS = [MOVED, PREFIXED];

function stored(): { store: MemoryTableStore; keys: Row[] } {
  const member = new Single();
  for (let i = 0; i < 100; i++) member.put(`k${i}`, `${i}`);
  member.machine.flush();
  return { store: member.store, keys: member.store.scan('kv', ALL_KEYS, 1_000) };
}

/** Interrupts a transaction after some of its writes. */
class Crash extends Error {}

/** Runs a step like a transaction: on a copy, which replaces the store unless it crashes. */
function attempt(
  store: MemoryTableStore,
  crashes: boolean,
): { store: MemoryTableStore; more: boolean } {
  const copy = new MemoryTableStore();
  copy.restore(store.image());
  let writes = 0;
  const put = copy.put.bind(copy);
  copy.put = (table, rows) => {
    put(table, rows);
    if (crashes && ++writes === 2) throw new Crash();
  };
  try {
    const more = migrateStep(versionedState(copy, MIGRATIONS, 4));
    copy.put = put;
    return { store: copy, more };
  } catch (error) {
    if (!(error instanceof Crash)) throw error;
    return { store, more: true };
  }
}

describe('a state migration', () => {
  it('moves every row once, regardless of crashes', () => {
    const prng = seededPrng(5);
    const { keys, ...begun } = stored();
    let { store } = begun;
    let steps = 0;
    for (let more = true; more; steps++) {
      ({ store, more } = attempt(store, prng.next() < 0.4));
    }
    expect(steps).toBeGreaterThan((2 * keys.length) / ROWS);
    expect(store.scan('kv', ALL_KEYS, 1)).toEqual([]);
    const moved = store.scan('v2_kept', ALL_KEYS, 1_000).map(({ key, value }) => {
      const reader = new BinaryReader(value);
      expect(reader.varint()).toBe(9);
      return `${textOf(new BinaryReader(key).bytes())} ${hexOf(value.subarray(reader.offset))}`;
    });
    expect(moved.sort()).toEqual(
      keys.map(({ key, value }) => `${textOf(key)} ${hexOf(value)}`).sort(),
    );
    expect(new BinaryReader(must(store.get('meta', META_KEY), 'a row')).varint()).toBe(4);
    expect(store.get('meta', utf8('migration'))).toBeNull();
    versionedState(store).record.write(6, null);
    expect(() => readMeta(store)).toThrow(/a later release \(schema version 6, this one knows 2\)/);
  });

  it('requires all intermediate steps, and none for current rows', () => {
    const { store } = stored();
    expect(migrateStep(versionedState(store))).toBe(false);
    expect(isReachable(2, { current: 4, migrations: MIGRATIONS })).toBe(true);
    expect(isReachable(1, { current: 4, migrations: MIGRATIONS })).toBe(false);
    expect(isReachable(2, { current: 4, migrations: [PREFIXED] })).toBe(false);
    expect(isReachable(5, { current: 4, migrations: MIGRATIONS })).toBe(false);
  });
});
