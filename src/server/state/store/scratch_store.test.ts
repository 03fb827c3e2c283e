import fc from 'fast-check';
import { expect, it } from 'vitest';
import { MemoryTableStore } from './memory_store.ts';
import { ScratchStore } from './scratch_store.ts';

const key = fc.integer({ min: 0, max: 15 }).map((byte) => Uint8Array.of(byte));
const rows = fc.array(fc.record({ key, value: fc.uint8Array({ maxLength: 2 }) }), {
  maxLength: 16,
});
const change = fc.record({
  kind: fc.constantFrom('put', 'put', 'delete', 'delete', 'clear'),
  rows,
  range: fc.record({ start: key, end: fc.option(key) }),
  limit: fc.integer({ min: 1, max: 6 }),
  reverse: fc.boolean(),
});
const ALL = { start: new Uint8Array(), end: null };

it('reads like a copy of its base, and leaves the base as it is', () => {
  const property = fc.property(rows, fc.array(change, { maxLength: 6 }), (initial, changes) => {
    const [base, copy] = [new MemoryTableStore(), new MemoryTableStore()];
    for (const store of [base, copy]) store.put('kv', initial);
    const before = base.scan('kv', ALL, 100);
    const scratch = new ScratchStore(base);
    for (const { kind, rows, range, limit, reverse } of changes) {
      const keys = rows.map(({ key }) => key);
      const [actual, expected] = [scratch, copy].map((store) => {
        if (kind === 'put') store.put('kv', rows);
        else if (kind === 'delete') store.delete('kv', keys);
        else store.clear('kv');
        const values = store.getAll('kv', [range.start, ...keys]);
        return [
          store.scan('kv', range, limit, reverse),
          store.scan('kv', range, limit, reverse, 5),
          store.countFirst('kv', range, limit),
          values,
        ];
      });
      expect(actual).toEqual(expected);
    }
    expect(base.scan('kv', ALL, 100)).toEqual(before);
  });
  fc.assert(property);
});
