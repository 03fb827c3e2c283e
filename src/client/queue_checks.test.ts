import { afterEach, expect, it, vi } from 'vitest';
import { queueChecks } from './queue_checks.ts';

afterEach(() => vi.useRealTimers());

const checksOf = (queue: string) =>
  Array.from({ length: 100 }, () => queueChecks.begin(queue)).filter(Boolean).length;

it('lets a whole crowd check a queue that data may block', () => {
  vi.useFakeTimers();
  expect(checksOf('unknown')).toBe(100);
  queueChecks.moves('unknown');
  queueChecks.blocked('unknown');
  expect(checksOf('unknown')).toBe(100);
});

it('spaces the checks of a queue that moves, until its crowd has gone', () => {
  vi.useFakeTimers();
  queueChecks.moves('crowded');
  expect([checksOf('crowded'), checksOf('another')]).toEqual([0, 100]);
  vi.advanceTimersByTime(60);
  expect(checksOf('crowded')).toBe(1);
  vi.advanceTimersByTime(3_000);
  expect(checksOf('crowded')).toBe(100);
});

it('checks again after a test has set the clock back', () => {
  vi.useFakeTimers();
  vi.advanceTimersByTime(60_000);
  queueChecks.moves('earlier test');
  vi.useRealTimers();
  vi.useFakeTimers();
  expect(checksOf('earlier test')).toBe(100);
});
