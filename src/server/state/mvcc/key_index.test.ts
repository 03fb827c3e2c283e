import fc from 'fast-check';
import { describe, expect, it, test } from 'vitest';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { crc32c } from '../../../shared/lib/crc32c.ts';
import { KeyIndex, type KeyMeta } from './key_index.ts';

const summary = (modRevision: number, fields: Partial<KeyMeta> = {}): KeyMeta => ({
  createRevision: 1,
  modRevision,
  sub: 0,
  isApart: false,
  version: 1,
  lease: 0n,
  ...fields,
});

/** Keys whose checksums end in the same bits, so that all are in one chain. */
function colliding(count: number, chains: number): Uint8Array[] {
  const keys: Uint8Array[] = [];
  for (let i = 0; keys.length < count; i++) {
    const key = utf8(`key${i}`);
    if ((crc32c(key) & (chains - 1)) === 0) keys.push(key);
  }
  return keys;
}

const BYTES = 1_000;
const KEYS = [...colliding(30, 32), ...Array.from({ length: 30 }, (_, i) => utf8('x'.repeat(i)))];

describe('key index', () => {
  it('returns the stored metadata, up to the largest revisions', () => {
    const index = new KeyIndex(BYTES);
    const large = { createRevision: 2 ** 40 + 7, sub: 32_767, isApart: true, version: 2 ** 32 - 1 };
    index.set(utf8('a'), summary(2 ** 48 - 1, large));
    index.set(utf8(''), summary(5));
    expect(index.get(utf8('a'))).toEqual(summary(2 ** 48 - 1, large));
    expect(index.get(utf8(''))).toEqual(summary(5));
    expect(index.get(utf8('b'))).toBe(null);
  });

  it.each<readonly [string, Uint8Array, KeyMeta]>([
    ['a lease', utf8('a'), summary(3, { lease: 1n })],
    ['too many operations in its revision', utf8('a'), summary(3, { sub: 32_768 })],
    ['a version that is too high', utf8('a'), summary(3, { version: 2 ** 32 })],
    ['a revision that is too high', utf8('a'), summary(2 ** 48)],
    ['a key of half the memory', new Uint8Array(BYTES / 2), summary(3)],
  ])('drops a key whose newest version has %s', (_, key, next) => {
    const index = new KeyIndex(BYTES);
    index.set(key, summary(2));
    index.set(key, next);
    expect(index.get(key)).toBe(null);
  });

  it('keeps the most recently set keys within its memory limit', () => {
    const index = new KeyIndex(300_000);
    const keys = Array.from({ length: 40_000 }, (_, i) => utf8(`key${String(i).padStart(9, '0')}`));
    for (const [i, key] of keys.entries()) index.set(key, summary(i + 2));
    const kept = keys.filter((key) => index.get(key) !== null);
    expect(kept.length).toBeGreaterThan(8_000);
    expect(kept.length * 36).toBeLessThanOrEqual(300_000);
    expect(kept).toEqual(keys.slice(-kept.length));
  });

  it('keeps all keys while it grows, and their latest versions', () => {
    const index = new KeyIndex(300_000);
    const keys = Array.from({ length: 5_000 }, (_, i) => utf8(`key${i}`));
    for (const [i, key] of keys.entries()) {
      index.set(key, summary(2));
      index.set(key, summary(i + 3));
      if (i % 3 === 0) index.delete(key);
    }
    const found = keys.map((key) => index.get(key)?.modRevision ?? 0);
    expect(found).toEqual(keys.map((_, i) => (i % 3 === 0 ? 0 : i + 3)));
  });

  it('limits the search among colliding keys', () => {
    const index = new KeyIndex(100_000);
    const alike = colliding(40, 4_096);
    for (const [i, key] of alike.entries()) index.set(key, summary(i + 2));
    expect(alike.filter((key) => index.get(key) !== null)).toEqual(alike.slice(-17));
  });

  it('stores nothing without memory', () => {
    const index = new KeyIndex(0);
    index.set(utf8(''), summary(2));
    index.delete(utf8(''));
    expect(index.get(utf8(''))).toBe(null);
  });

  test('never returns outdated metadata', () => {
    const at = fc.nat(KEYS.length - 1);
    const step = fc.record({ at, drop: fc.boolean(), version: fc.integer({ min: 1, max: 9 }) });
    fc.assert(
      fc.property(fc.array(step, { maxLength: 400 }), (steps) => {
        const index = new KeyIndex(BYTES);
        const newest = new Map<number, KeyMeta>();
        for (const [i, { at, drop, version }] of steps.entries()) {
          const key = KEYS[at] as Uint8Array;
          if (drop && version > 6) {
            index.delete(key);
            newest.delete(at);
          } else {
            newest.set(at, summary(i, { version }));
            index.set(key, summary(i, { version }));
            expect(index.get(key)).toEqual(newest.get(at));
          }
          for (const [other, bytes] of KEYS.entries()) {
            const found = index.get(bytes);
            if (found !== null) expect(found).toEqual(newest.get(other));
          }
        }
      }),
      { numRuns: 200, seed: 20_261_121 },
    );
  });
});
