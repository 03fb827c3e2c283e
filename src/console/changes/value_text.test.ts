import { describe, expect, it } from 'vitest';
import { utf8 } from '../../shared/lib/bytes.ts';
import { type Excerpt, excerptOf } from './listed_change.ts';
import { changedPart, comparable, lineOf } from './value_text.ts';

function value(text: string): Excerpt {
  return excerptOf(utf8(text));
}

describe('lineOf', () => {
  it('shows text in one line, and that it goes on', () => {
    expect(lineOf(value('a\n  b'))).toBe('a b');
    expect(lineOf(value('x'.repeat(121)))).toBe(`${'x'.repeat(120)}…`);
  });

  it('shows bytes that are not text in hexadecimal digits', () => {
    expect(lineOf(excerptOf(Uint8Array.of(0, 255)))).toBe('0x00ff');
  });

  it('takes the beginning of a long text for text, wherever it ends', () => {
    for (const start of ['', 'a', 'ab', 'abc']) {
      expect(lineOf(value(start + '😀'.repeat(1_000)))).toMatch(/^a?b?c?😀/u);
    }
  });
});

describe('comparable', () => {
  it('breaks JSON into lines if both values are JSON', () => {
    expect(comparable(value('{"a":1}'), value('{"a":2}'))[1]).toBe('{\n  "a": 2\n}');
    expect(comparable(null, value('[1]'))).toEqual(['', '[\n  1\n]']);
    expect(comparable(value('{"a":1}'), value('none'))).toEqual(['{"a":1}', 'none']);
  });

  it('shows both values in hexadecimal digits if one is not text', () => {
    const [before, after] = comparable(value('ab'), excerptOf(Uint8Array.of(255)));
    expect(before).toContain('61 62');
    expect(after).toContain('ff');
  });

  it('shows characters that a reader would not see', () => {
    expect(comparable(value('a\u202eb'), null)).toEqual(['a\\u202eb', '']);
  });
});

describe('changedPart', () => {
  const part = (before: string, after: string): string => {
    const { same, old, now } = changedPart(value(before), value(after));
    return `${same}[${old}][${now}]`;
  };

  it('shows short values whole', () => {
    expect(part('state 10', 'state 12')).toBe('[state 10][state 12]');
    expect(changedPart(null, value('a'))).toEqual({ same: '', old: '', now: 'a' });
  });

  it('shows the words of long values that differ, with what is before them', () => {
    const json = (replicas: number) => `{"image":"web:1.0","replicas":${replicas},"cpu":1}`;
    expect(part(json(10), json(12))).toBe('…1.0","replicas":[10][12]');
    expect(part(`${'a'.repeat(30)}b`, `${'a'.repeat(30)}c`)).toBe(`…${'a'.repeat(16)}[b][c]`);
    const long = 'some words before ';
    expect(part(`${long}this end`, `${long}end`)).toBe('…me words before [this ][]');
  });

  it('does not divide characters of two units', () => {
    const faces = '😀 '.repeat(20);
    expect(part(`${faces}😀`, `${faces}😁`)).toMatch(/\[😀\]\[😁\]$/u);
  });
});
