import { describe, expect, it } from 'vitest';
import { Cache } from './lru_cache.ts';
import { seededPrng } from './prng.ts';

describe('LRU cache', () => {
  it('evicts the least recently used entry', () => {
    const cache = new Cache<number>(2, 100);
    cache.set('a', 1, 10);
    cache.set('b', 2, 10);
    expect(cache.get('a')).toBe(1);
    cache.set('c', 3, 10);
    expect([...cache]).toEqual([
      ['a', 1],
      ['c', 3],
    ]);
    expect([cache.size, cache.bytes]).toEqual([2, 20]);
  });

  it.each([
    [100, 1],
    [110, 0.6],
    [150, 0.25],
  ])('with a generator, keeps some of %i entries that are used in turn', (count, share) => {
    const cache = new Cache<number>(100, 100, seededPrng(1));
    let hits = 0;
    for (let i = 0; i < 21 * count; i++) {
      if (cache.get(`${i % count}`) === undefined) cache.set(`${i % count}`, i, 1);
      else hits++;
    }
    expect(hits).toBeGreaterThanOrEqual(share * 20 * count);
    expect(cache.size).toBe(100);
  });

  it('limits its size in bytes and does not store entries above the limit', () => {
    const cache = new Cache<number>(10, 100);
    cache.set('a', 1, 60);
    cache.set('b', 2, 60);
    expect(cache.get('a')).toBeUndefined();
    cache.set('huge', 3, 101);
    expect([cache.size, cache.bytes]).toEqual([1, 60]);
    cache.set('b', 4, 10);
    cache.delete('none');
    expect([cache.get('b'), cache.bytes]).toEqual([4, 10]);
    cache.clear();
    expect([cache.size, cache.bytes]).toEqual([0, 0]);
  });
});
