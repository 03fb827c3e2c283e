import fc from 'fast-check';
import { expect, it } from 'vitest';
import { compareParts, isWithin } from '../../../test/support/client/records.ts';
import { compareBytes, utf8 } from '../../shared/lib/bytes.ts';
import type { KeyRange } from '../index.ts';
import { indexKey, indexRange, recordKey, recordRange } from './keys.ts';

const RUNS = { numRuns: 3_000 };
const unit = fc.constantFrom(...'\0\x1f   !!"/02=aü\uffff😀');
const text = fc.string({ unit, maxLength: 3 });
const number = fc.oneof(fc.double({ noNaN: true }), fc.constantFrom(0, -0, -1, -0.5, 9.99, 100));
const part = fc.oneof(text, text, text, fc.string({ unit: 'binary' }), number, fc.boolean());
const rarely = <T>(value: fc.Arbitrary<T>) =>
  fc.oneof(fc.constant(undefined), fc.constant(undefined), value);
const boundsOf = <T>(of: fc.Arbitrary<T>) =>
  fc.record({
    gt: rarely(of),
    gte: rarely(of),
    lt: rarely(of),
    lte: rarely(of),
    prefix: rarely(text),
  });
const has = ({ start, end }: KeyRange, key: string) =>
  compareBytes(start as Uint8Array, utf8(key)) <= 0 &&
  compareBytes(utf8(key), end as Uint8Array) < 0;

it('keys sort as their parts and then their ids do', () => {
  const entry = fc.tuple(part, part, text);
  const keyOf = ([a, b, id]: unknown[]) => utf8(`${indexKey('c', 'i', [a, b])}/${id}`);
  const property = fc.property(
    entry,
    entry,
    (a, b) => Math.sign(compareBytes(keyOf(a), keyOf(b))) === Math.sign(compareParts(a, b)),
  );
  fc.assert(property, RUNS);
});

it('dates sort by their time', () => {
  const date = fc.date({
    min: new Date('0000-01-01'),
    max: new Date('9999-12-31'),
    noInvalidDate: true,
  });
  fc.assert(
    fc.property(date, date, (a, b) => a < b === indexKey('c', 'i', [a]) < indexKey('c', 'i', [b])),
  );
});

it('a range has exactly the parts within its bounds', () => {
  const rest = fc.constantFrom('', '/id');
  const property = fc.property(
    text,
    rarely(text),
    part,
    rest,
    boundsOf(part),
    (first, other, next, id, bounds) => {
      const range = indexRange(indexKey('c', 'i', [other ?? first]), true, bounds);
      const isWanted = first === (other ?? first) && isWithin(next, bounds);
      return has(range, indexKey('c', 'i', [first, next]) + id) === isWanted;
    },
  );
  fc.assert(property, RUNS);
});

it('a prefix selects its continuations, and an equal part none of them', () => {
  const property = fc.property(text, text, (prefix, more) => {
    const key = indexKey('c', 'i', [prefix + more]);
    const equal = indexRange(indexKey('c', 'i', [prefix]), true, {});
    return has(indexRange('c/by-i', false, { prefix }), key) && has(equal, key) === (more === '');
  });
  fc.assert(property, RUNS);
});

it('a range of ids has exactly those within its bounds', () => {
  const property = fc.property(
    text,
    boundsOf(text),
    (id, bounds) => has(recordRange('c', bounds), recordKey('c', id)) === isWithin(id, bounds),
  );
  fc.assert(property, RUNS);
});

it('an index ends before one whose name continues its own', () => {
  expect(has(indexRange('c/by-i', false, {}), indexKey('c', 'i-2', [1]))).toBe(false);
});

it.each([Number.NaN, undefined, null, {}, 1n, '\ud83d', new Date(Number.NaN), new Date(8e15)])(
  '%o is no part',
  (wrong) => {
    expect(() => indexKey('c', 'i', [wrong])).toThrow(/^a part /);
  },
);
