import { afterEach, describe, expect, it, vi } from 'vitest';
import { cryptoRandom, monotonicClock, newDatabaseId } from './platform.ts';

afterEach(() => {
  vi.useRealTimers();
});

it('the clock never goes back, and continues after the system clock does', () => {
  vi.useFakeTimers({ now: 5_000 });
  const now = monotonicClock();
  expect(now()).toBe(5_000);
  vi.setSystemTime(4_000);
  expect(now()).toBe(5_000);
  vi.setSystemTime(4_300);
  expect(now()).toBe(5_300);
  vi.setSystemTime(6_000);
  expect(now()).toBe(7_000);
});

it('each instance has its own clock', () => {
  vi.useFakeTimers({ now: 5_000 });
  monotonicClock()();
  vi.setSystemTime(1_000);
  expect(monotonicClock()()).toBe(1_000);
});

describe('random values', () => {
  it('are numbers in [0, 1) that differ each time', () => {
    const prng = cryptoRandom();
    const drawn = Array.from({ length: 100 }, () => prng.next());
    for (const value of drawn) {
      expect(value).toBeGreaterThanOrEqual(0);
      expect(value).toBeLessThan(1);
    }
    expect(new Set(drawn).size).toBeGreaterThan(95);
  });

  it('include a database id of 16 hexadecimal digits', () => {
    const ids = Array.from({ length: 100 }, newDatabaseId);
    for (const id of ids) expect(id).toMatch(/^[0-9a-f]{16}$/);
    expect(new Set(ids).size).toBe(100);
  });
});
