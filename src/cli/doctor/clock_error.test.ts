import { expect, it } from 'vitest';
import { clockError } from './clock_error.ts';

/** Ten readings a second, whose requests take 40 ms there and back. */
const readings = (clock: (ms: number) => number) =>
  Array.from({ length: 50 }, (_, i) => ({
    sentMs: 100 * i,
    receivedMs: 100 * i + 40,
    clockMs: clock(100 * i + 13 * (i % 4)),
  }));

it.each<[string, (ms: number) => number, number, number]>([
  ['has an offset', (ms) => ms + 1e9, 0, 0],
  ['stands still for 800 ms', (ms) => (ms > 1_000 && ms < 1_800 ? 1_000 : ms), 699, 699],
  ['is set forward by 600 ms', (ms) => (ms > 2_000 ? ms + 600 : ms), 0, 599],
  ['runs at half the rate', (ms) => ms / 2, 1_230, 0],
])('finds the error of a clock that %s', (_, clock, lostMs, gainedMs) => {
  const found = clockError(readings(clock), 2_500);
  expect(Math.abs(found.lostMs - lostMs)).toBeLessThan(lostMs === 0 ? 1 : 50);
  expect(Math.abs(found.gainedMs - gainedMs)).toBeLessThan(gainedMs === 0 ? 1 : 50);
});
