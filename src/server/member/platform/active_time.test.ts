import { expect, it } from 'vitest';
import { ActiveTime } from './active_time.ts';

it('reasons that overlap count once, and the end of the last one is reported', () => {
  let nowMs = 1_000;
  const idle: number[] = [];
  const active = new ActiveTime(
    () => nowMs,
    () => idle.push(nowMs),
  );
  nowMs = 5_000;
  expect(active.ms).toBe(0);
  active.begin();
  nowMs = 6_000;
  active.begin();
  active.end();
  expect([active.ms, idle]).toEqual([1_000, []]);
  nowMs = 8_000;
  active.end();
  nowMs = 60_000;
  expect([active.ms, idle]).toEqual([3_000, [8_000]]);
  active.begin();
  nowMs = 60_500;
  expect(active.ms).toBe(3_500);
});
