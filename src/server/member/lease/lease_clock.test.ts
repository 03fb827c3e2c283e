import { expect, it } from 'vitest';
import { limits } from '../../../shared/config.ts';
import { LeaseClock } from './lease_clock.ts';

it('advances with the clock while it is read regularly', () => {
  let nowMs = 5_000;
  const clock = new LeaseClock(() => nowMs);
  expect(clock.nowMs()).toBe(0);
  for (let step = 0; step < 10; step++) {
    nowMs += 700;
    clock.nowMs();
  }
  expect(clock.nowMs()).toBe(7_000);
});

it('stops while the member is suspended and when its clock is changed', () => {
  let nowMs = 0;
  const clock = new LeaseClock(() => nowMs);
  nowMs += 3_600_000;
  expect(clock.nowMs()).toBe(limits.leaseClockStepMsMax);
  nowMs -= 60_000;
  expect(clock.nowMs()).toBe(limits.leaseClockStepMsMax);
  nowMs += 100;
  expect(clock.nowMs()).toBe(limits.leaseClockStepMsMax + 100);
});
