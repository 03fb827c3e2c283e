import fc from 'fast-check';
import { expect, it } from 'vitest';
import { utf8 } from '../../shared/lib/bytes.ts';
import {
  argumentBytes,
  argumentText,
  durationText,
  quoted,
  sizeText,
  unquoted,
  words,
} from './go_text.ts';

it.each([
  ['plain é 漢', '"plain é 漢"'],
  ['a"b\\c\n\t\x07', '"a\\"b\\\\c\\n\\t\\a"'],
  ['\x1b[31m\x7f', '"\\x1b[31m\\x7f"'],
  ['\u202e\u00a0', '"\\u202e\\u00a0"'],
])('quotes %j as Go does', (text, expected) => {
  expect(quoted(text)).toBe(expected);
  expect(quoted(utf8(text))).toBe(expected);
});

it('escapes bytes that are not UTF-8', () => {
  expect(quoted(Uint8Array.of(0x61, 0xff, 0xc3, 0xa9, 0xc3))).toBe('"a\\xffé\\xc3"');
});

it('reads what it has quoted, whatever the bytes are', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      expect(unquoted(quoted(bytes))).toEqual(bytes);
      expect(argumentBytes(argumentText(bytes))).toEqual(bytes);
    }),
    { numRuns: 500, seed: 1 },
  );
});

it.each(['', 'a', '"a', '"a"b"', '"\\q"', '"a\nb"'])('rejects %j', (text) => {
  expect(unquoted(text)).toBeNull();
});

it('divides a line into words', () => {
  const line = `put key "a \\"b\\"" 'c d' --prev-kv "" x`;
  expect(words(line)).toEqual(['put', 'key', 'a "b"', 'c d', '--prev-kv', '', 'x']);
});

it('prints sizes and durations as etcdctl does', () => {
  expect([0, 9, 20_480, 24_576, 1_234_567].map(sizeText)).toEqual([
    '0 B',
    '9 B',
    '20 kB',
    '25 kB',
    '1.2 MB',
  ]);
  expect([0.25, 4.3534, 1_500].map(durationText)).toEqual(['250µs', '4.353ms', '1.5s']);
});
