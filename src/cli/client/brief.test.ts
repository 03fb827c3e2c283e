import fc from 'fast-check';
import { expect, it } from 'vitest';
import { utf8 } from '../../shared/lib/bytes.ts';
import { briefChange } from './brief.ts';

const change = (before: string, after: string) => briefChange(utf8(before), utf8(after));
const LONG = 'https://staging.shop.example https://admin.staging.shop.example';

it('shows short values whole, and equal ones from their beginning', () => {
  expect(change('blue', 'dark\n  red')).toBe('blue -> dark red');
  expect(change(LONG, LONG)).toBe(`${LONG.slice(0, 60)}… -> ${LONG.slice(0, 60)}…`);
});

it('begins long values near their first difference', () => {
  expect(change(LONG, `${LONG} added`)).toBe('…ing.shop.example -> …ing.shop.example added');
  expect(change(` ${LONG} a`, `${LONG} b`)).toBe('…ng.shop.example a -> …ng.shop.example b');
});

it('spells out white space if nothing else differs', () => {
  expect(change('a', 'a\n')).toBe('"a" -> "a\\n"');
  expect(change('a b', 'a\u00a0b')).toBe('"a b" -> "a\\u00a0b"');
  expect(change(`${LONG}\n`, `${LONG}\r\n`)).toMatch(/^….*example\\n" -> ….*example\\r\\n"$/);
});

it('shows the bytes that differ in values that are not text', () => {
  const bytes = (last: number) => Uint8Array.of(...Array(99).fill(0xfe), last);
  expect(briefChange(bytes(0xf1), bytes(0xf2))).toBe(
    `100 bytes (…${'fe'.repeat(8)}f1) -> 100 bytes (…${'fe'.repeat(8)}f2)`,
  );
  expect(briefChange(bytes(0), utf8('text'))).toBe('100 bytes -> text');
});

it('never shows two different texts alike, and divides no character', () => {
  const unit = fc.constantFrom('a', 'word'.repeat(8), ' ', '\n', '\t', '"', '😀', '😁', 'é');
  const text = (maxLength: number) => fc.string({ unit, maxLength, size: 'max' });
  fc.assert(
    fc.property(text(80), text(3), text(3), text(80), (start, old, now, end) => {
      fc.pre(old !== now);
      const line = change(start + old + end, start + now + end);
      const [first = '', second = ''] = line.split(' -> ');
      expect(first.trim()).not.toBe(second.trim());
      expect(line).not.toMatch(/\p{Surrogate}|\n/u);
      expect(Math.max(first.length, second.length)).toBeLessThanOrEqual(62);
    }),
  );
});
