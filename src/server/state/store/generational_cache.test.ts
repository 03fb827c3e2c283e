import { describe, expect, it } from 'vitest';
import { type CacheEntry, GenerationalCache, UNCACHED } from './generational_cache.ts';
import { BYTES_CODEC, type RowCodec } from './row_codec.ts';

const DETACHING: RowCodec<Uint8Array> = { ...BYTES_CODEC, detach: (value) => value.slice() };

const slot = (name: string, bytes: number, dirty = false): CacheEntry<Uint8Array> => ({
  name,
  value: new Uint8Array(new ArrayBuffer(4 * bytes), bytes, bytes),
  stored: true,
  dirty,
  generation: UNCACHED,
});

/** The names that are in the cache. */
function known(slots: GenerationalCache<Uint8Array>, names: string): string {
  return [...names].filter((name) => slots.find(name) !== undefined).join('');
}

describe('generational cache', () => {
  it('evicts entries that were neither set nor used for two generations', () => {
    const slots = new GenerationalCache(BYTES_CODEC, { entriesMax: 4, bytesMax: 10_000 });
    for (const name of 'abcd') slots.cache(slot(name, 1));
    expect(known(slots, 'abcd')).toBe('abcd');
    slots.use('a');
    for (const name of 'ef') slots.cache(slot(name, 1));
    expect(known(slots, 'abcdef')).toBe('adef');
  });

  it('counts all inserted bytes, including replaced ones, because buffers are shared', () => {
    const slots = new GenerationalCache(BYTES_CODEC, { entriesMax: 100, bytesMax: 1_000 });
    slots.cache(slot('cold', 100));
    const hot = slot('hot', 100);
    slots.cache(hot);
    for (let written = 0; written <= 1_000; written += 100) slots.account(slots.sizeOf(hot));
    expect(slots.find('cold')).toBeUndefined();
  });

  it('copies an entry to its own buffer when it is kept for the next generation', () => {
    const slots = new GenerationalCache(DETACHING, { entriesMax: 2, bytesMax: 10_000 });
    for (const name of 'ab') slots.cache(slot(name, 8));
    expect(slots.find('a')?.value?.buffer.byteLength).toBe(32);
    expect(slots.use('a')?.value?.buffer.byteLength).toBe(8);
  });

  it('never evicts a dirty entry', () => {
    const slots = new GenerationalCache(BYTES_CODEC, { entriesMax: 2, bytesMax: 100 });
    const dirty = slot('dirty', 90, true);
    slots.touch(dirty);
    for (const name of 'abcdefgh') slots.cache(slot(name, 10));
    expect(slots.find('dirty')).toBe(dirty);
    dirty.dirty = false;
    slots.flushed();
    for (const name of 'abcdefgh') slots.cache(slot(name, 10));
    expect(slots.find('dirty')).toBeUndefined();
  });

  it('handles each dirty entry once, however many generations pass', () => {
    const slots = new GenerationalCache(BYTES_CODEC, { entriesMax: 4, bytesMax: 10_000 });
    const all = Array.from({ length: 100 }, (_, i) => slot(String(i), 1, true));
    for (const each of all) slots.cache(each);
    expect(all[0]?.generation).toBe(0);
    expect(all.every((each) => slots.find(each.name) === each)).toBe(true);
  });

  it('does not store an entry that would evict too many others', () => {
    const slots = new GenerationalCache(BYTES_CODEC, { entriesMax: 10, bytesMax: 1_000 });
    slots.cache(slot('a', 600));
    expect(slots.find('a')).toBeUndefined();
  });

  it('keeps only dirty entries if caching is off', () => {
    const slots = new GenerationalCache(BYTES_CODEC, null);
    slots.cache(slot('a', 1));
    expect(slots.find('a')).toBeUndefined();
    const dirty = slot('b', 1, true);
    slots.touch(dirty);
    slots.account(1_000_000);
    expect(slots.find('b')).toBe(dirty);
    slots.flushed();
    expect(slots.find('b')).toBeUndefined();
  });
});
