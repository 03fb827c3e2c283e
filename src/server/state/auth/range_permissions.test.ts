import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { isOpenEnd, keyRangeOf } from '../mvcc/key_range.ts';
import { RangePermissions } from './range_permissions.ts';

type Range = readonly [key: string, rangeEnd: string];

const setOf = (...ranges: readonly Range[]) =>
  new RangePermissions(ranges.map(([key, end]) => keyRangeOf(utf8(key), utf8(end))));
const covers = (set: RangePermissions, key: string, end = '') =>
  set.covers(keyRangeOf(utf8(key), utf8(end)));

describe('a key set', () => {
  it('contains single keys', () => {
    const set = setOf(['b', '']);
    expect(covers(set, 'b')).toBe(true);
    for (const key of ['a', 'b\0', 'ba', 'c', '']) expect(covers(set, key)).toBe(false);
    expect(covers(set, 'b', 'b\0')).toBe(true);
    expect(covers(set, 'b', 'c')).toBe(false);
    expect(covers(set, 'b', '\0')).toBe(false);
  });

  it('merges only adjacent ranges', () => {
    const set = setOf(['c', 'd'], ['a', 'b'], ['b', 'c']);
    expect(covers(set, 'a', 'd')).toBe(true);
    expect(covers(set, 'a', 'd\0')).toBe(false);
    expect(covers(setOf(['a', 'b'], ['b\0', 'd']), 'a', 'd')).toBe(false);
    expect(covers(setOf(['a', ''], ['a\0', 'c']), 'a', 'c')).toBe(true);
  });

  it('supports an open end', () => {
    const set = setOf(['m', '\0'], ['x', 'z']);
    expect(covers(set, 'm', '\0')).toBe(true);
    expect(covers(set, 'zzz', '\0')).toBe(true);
    expect(covers(set, 'l', '\0')).toBe(false);
    expect(covers(setOf(['\0', '\0']), '\0', '\0')).toBe(true);
  });

  it('keeps the longer of two ranges with the same start', () => {
    expect(covers(setOf(['a', 'z'], ['a', 'b']), 'a', 'y')).toBe(true);
    expect(covers(setOf(['a', 'b'], ['a', 'z']), 'a', 'y')).toBe(true);
  });

  it('does not cover an empty range', () => {
    const set = setOf(['a', 'z']);
    expect(covers(set, 'b', 'b')).toBe(false);
    expect(covers(set, 'c', 'b')).toBe(false);
  });

  it('covers a range if it contains every key in it', () => {
    // Keys of up to three letters from a small alphabet, which include all ends of the ranges.
    const letters = ['\0', 'a', 'b'];
    const keys = letters.flatMap((x) => [
      x,
      ...letters.flatMap((y) => [x + y, ...letters.map((z) => x + y + z)]),
    ]);
    const point = fc.constantFrom(...keys.filter((key) => key.length < 3));
    const range = fc.tuple(point, fc.oneof(fc.constant(''), point));
    fc.assert(
      fc.property(fc.array(range, { maxLength: 6 }), range, (granted, requested) => {
        const set = setOf(...granted);
        const wanted = keys.filter((key) => holds(requested, key));
        const expected = wanted.length > 0 && wanted.every((key) => covers(set, key));
        const byHand = wanted.every((key) => granted.some((one) => holds(one, key)));
        expect(expected).toBe(wanted.length > 0 && byHand);
        const openWithout =
          isOpenEnd(utf8(requested[1])) && !granted.some(([, end]) => end === '\0');
        if (covers(set, ...requested)) expect(expected).toBe(true);
        else if (!openWithout) expect(expected).toBe(false);
      }),
      { numRuns: 2_000, seed: 5 },
    );
  });
});

/** Whether the range of a request contains the key, by definition. */
function holds([key, end]: Range, requested: string): boolean {
  if (end === '') return requested === key;
  return requested >= key && (end === '\0' || requested < end);
}
