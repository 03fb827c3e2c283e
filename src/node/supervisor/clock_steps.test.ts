import { expect, it, vi } from 'vitest';
import { whenClockIsSetBack } from './clock_steps.ts';

it.each([
  [-600_000, [[600_000]]],
  [-900, []],
  [600_000, []],
])('a step of the wall clock by %i ms', (stepMs, calls) => {
  vi.useFakeTimers({ toFake: ['Date', 'performance', 'setInterval', 'clearInterval'] });
  const callback = vi.fn();
  const stop = whenClockIsSetBack(callback);
  vi.advanceTimersByTime(1_000);
  vi.setSystemTime(Date.now() + stepMs);
  vi.advanceTimersByTime(1_000);
  stop();
  expect([callback.mock.calls, vi.getTimerCount()]).toEqual([calls, 0]);
});
