import fc from 'fast-check';
import { expect, it } from 'vitest';
import { replicaLimits } from '../../../shared/config/reads/replicas.ts';
import { compareBytes, textOf, utf8 } from '../../../shared/lib/bytes.ts';
import { keyRangeOf } from '../../state/mvcc/key_range.ts';
import { covers, PROGRESS_KEY, prefixOfRange, widened } from './prefixes.ts';

const bytes = fc
  .array(fc.constantFrom(0, 1, 2, 255), { maxLength: 4 })
  .map((b) => Uint8Array.from(b));

it('the prefixes of a subscription cover every watched key, and stay few', () => {
  const ranges = fc.array(fc.tuple(bytes, fc.oneof(bytes, fc.constant(utf8('')))), {
    size: 'medium',
  });
  fc.assert(
    fc.property(ranges, bytes, (watched, other) => {
      const prefixes = watched.map((range) => prefixOfRange(...range)).reduce(widened, []);
      expect(prefixes.length).toBeLessThanOrEqual(replicaLimits.prefixesMax);
      for (const [key, rangeEnd] of watched) {
        const { start, end } = keyRangeOf(key, rangeEnd);
        const isWatched = (each: Uint8Array) =>
          compareBytes(start, each) <= 0 && (end === null || compareBytes(each, end) < 0);
        expect([key, other].filter(isWatched).every((each) => covers(prefixes, each))).toBe(true);
      }
    }),
  );
});

it('many single keys become their common prefix', () => {
  const keys = Array.from({ length: 100 }, (_, number) => utf8(`users/${100 + 9 * number}`));
  const prefixes = keys.map((key) => prefixOfRange(key, utf8(''))).reduce(widened, []);
  expect(prefixes.map(textOf)).toEqual(['users/']);
});

it('keeps the wish for progress out of the one prefix that replaces too many', () => {
  const keys = Array.from({ length: 17 }, (_, i) => utf8(`app/${i + 10}`));
  const prefixes = [PROGRESS_KEY, ...keys].reduce(widened, [] as readonly Uint8Array[]);
  expect(prefixes).toEqual([utf8('app/'), PROGRESS_KEY]);
});
