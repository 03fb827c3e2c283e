import { expect, test } from 'vitest';
import { steadyTraffic } from './steady_traffic.ts';

test.each([
  ['heartbeats', 100, true],
  ['lone requests', 1_000, false],
])('%s every %i ms are worth a socket: %s', (_, gapMs, expected) => {
  let nowMs = 0;
  const isSteady = steadyTraffic(() => nowMs, 500);
  const verdicts = Array.from({ length: 30 }, () => {
    nowMs += gapMs;
    return isSteady();
  });
  expect([verdicts[0], verdicts.at(-1)]).toEqual([false, expected]);
});

test.each([
  ['a stream', 30, 9_999, true],
  ['a stream', 30, 10_000, false],
  ['a page view', 20, 1_000, false],
])('%s of %i requests resumes after %i ms with a socket: %s', (_, count, pauseMs, expected) => {
  let nowMs = 0;
  const isSteady = steadyTraffic(() => nowMs, 500, 10_000);
  for (let i = 0; i < count; i++) isSteady();
  nowMs += pauseMs;
  expect(isSteady()).toBe(expected);
});
