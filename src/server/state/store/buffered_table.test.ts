import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { cases } from '../../../../test/support/cases.ts';
import type { BinaryWriter } from '../../../shared/lib/binary.ts';
import { bytesOfMapKey, textOf, utf8 } from '../../../shared/lib/bytes.ts';
import { ALL_KEYS } from '../mvcc/key_range.ts';
import { BufferedTable } from './buffered_table.ts';
import { MemoryTableStore } from './memory_store.ts';
import type { KeyRange } from './table_store.ts';
import { UndoLog } from './undo_log.ts';

const TEXT_CODEC = {
  write: (writer: BinaryWriter, value: string) => writer.raw(utf8(value)),
  decode: (_key: Uint8Array, row: Uint8Array) => textOf(row),
  sizeOf: (value: string) => value.length,
};

function newTable() {
  const store = new MemoryTableStore();
  const undoLog = new UndoLog();
  const remembered = { entriesMax: 4, bytesMax: 400 };
  return {
    store,
    undoLog,
    table: new BufferedTable(store, 'kv', TEXT_CODEC, undoLog, remembered),
  };
}

const key = fc.constantFrom('', 'a', 'aa', 'b', 'c', 'd', 'e', '\xff');
const step = fc.oneof(
  fc.record({
    do: fc.constant('set' as const),
    key,
    value: fc.option(fc.string({ maxLength: 3 }), { nil: null }),
  }),
  fc.record({ do: fc.constantFrom('flush' as const, 'commit' as const, 'rollback' as const) }),
);
const range: fc.Arbitrary<KeyRange> = fc
  .tuple(key, fc.option(key, { nil: null }))
  .map(([start, end]) => ({
    start: bytesOfMapKey(start),
    end: end === null ? null : bytesOfMapKey(end),
  }));

describe('a buffered table', () => {
  it('reads as one ordered map after any flushes and rollbacks', () => {
    fc.assert(
      fc.property(
        fc.array(step, { maxLength: 60, size: 'max' }),
        fc.array(range),
        (steps, ranges) => {
          const { table, undoLog } = newTable();
          let committed = new Map<string, string>();
          let current = new Map(committed);
          for (const one of steps) {
            if (one.do === 'set') {
              const bytes = bytesOfMapKey(one.key);
              table.set(bytes, one.value, table.get(bytes));
              if (one.value === null) current.delete(one.key);
              else current.set(one.key, one.value);
            } else if (one.do === 'rollback') {
              undoLog.rollback();
              current = new Map(committed);
            } else {
              undoLog.commit();
              committed = new Map(current);
              if (one.do === 'flush') table.flush();
            }
            check(table, current, [ALL_KEYS, ...ranges]);
          }
        },
      ),
      { numRuns: cases(200), seed: 3 },
    );
  });

  it('writes each changed key once, and deletes only existing rows', () => {
    const { table, undoLog, store } = newTable();
    for (const value of ['1', '2', '3']) table.set(utf8('a'), value, table.get(utf8('a')));
    table.set(utf8('b'), '1', null);
    table.set(utf8('b'), null, '1');
    undoLog.commit();
    table.flush();
    expect(store.rowsWritten).toBe(1);
    table.set(utf8('a'), null, '3');
    undoLog.commit();
    table.flush();
    table.flush();
    expect(store.rowsWritten).toBe(2);
    expect([table.dirtyBytes, table.dirtyCount]).toEqual([0, 0]);
  });

  it('reads the rows of many keys with few statements, and sees its own changes', () => {
    const { table, store, undoLog } = newTable();
    const names = Array.from({ length: 1_500 }, (_, i) => String(10_000 + i));
    const keys = names.map(utf8);
    store.put(
      'kv',
      keys.slice(1).map((each) => ({ key: each, value: each })),
    );
    table.set(utf8('10007'), 'changed', '10007');
    expect(table.count(ALL_KEYS)).toBe(1_499);
    const getAll = vi.spyOn(store, 'getAll');
    const found: (string | null)[] = [];
    for (const each of table.readingAhead(keys)) {
      found.push(table.get(each));
      table.set(each, null, found.at(-1) ?? null);
    }
    expect(found).toEqual([null, ...names.with(7, 'changed').slice(1)]);
    expect(getAll.mock.calls.length).toBeLessThan(keys.length / 32);
    expect([...table.scan(ALL_KEYS)]).toEqual([]);
    undoLog.rollback();
    expect(table.count(ALL_KEYS)).toBe(1_499);
  });

  it('cannot be flushed during a command', () => {
    const { table } = newTable();
    table.set(utf8('a'), '1', null);
    expect(() => table.flush()).toThrow('inside a command');
  });
});

function check(
  table: BufferedTable<string>,
  map: ReadonlyMap<string, string>,
  ranges: KeyRange[],
): void {
  const names = [...map.keys()].sort((a, b) => (a < b ? -1 : 1));
  for (const { start, end } of ranges) {
    const [from, to] = [String.fromCharCode(...start), end && String.fromCharCode(...end)];
    const expected = names
      .filter((name) => name >= from && (to === null || name < to))
      .map((name) => map.get(name));
    expect([...table.scan({ start, end })]).toEqual(expected);
    expect([...table.scan({ start, end }, true)]).toEqual(expected.toReversed());
    expect(table.count({ start, end })).toBe(expected.length);
  }
  for (const [name, value] of map) expect(table.get(bytesOfMapKey(name))).toBe(value);
}
