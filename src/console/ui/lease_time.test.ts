import { describe, expect, it } from 'vitest';
import { duration, nextReadMs, timeLeft } from './lease_time.ts';

describe('a duration', () => {
  it.each([
    [-2, '0 s'],
    [0.2, '1 s'],
    [119, '119 s'],
    [130, '2 min 10 s'],
    [7_260, '2 h 1 min'],
    [200_000, '2 days'],
  ])('of %d seconds is %s', (seconds, text) => expect(duration(seconds)).toBe(text));
});

describe('a reading of a lease', () => {
  const reading = (leftSeconds: number) => ({ readMs: 5_000, leftSeconds, grantedSeconds: 600 });

  it.each([
    [4_200, 'at least 9 s'],
    [5_100, 'at least 8 s'],
    [13_000, 'at least 1 s'],
    [13_100, '…'],
    [60_000, '…'],
  ])('proves at %i ms: %s', (nowMs, text) => expect(timeLeft(reading(9), nowMs)).toBe(text));

  it.each([
    [0, 1],
    [9, 3],
    [60, 20],
    [600, 540],
  ])('with %i s left is repeated after %i s', (leftSeconds, seconds) =>
    expect(nextReadMs(reading(leftSeconds))).toBe(5_000 + 1_000 * seconds),
  );
});
