import { expect, it } from 'vitest';
import { ConditionLog } from './condition_log.ts';

/** The log with its times, when each condition is reported every 250 ms in its interval. */
function linesOf(conditions: Readonly<Record<string, readonly [fromMs: number, toMs: number]>>) {
  const lines: string[] = [];
  let nowMs = 0;
  const log = new ConditionLog(
    (_, text) => void lines.push(`${nowMs} ${text}`),
    () => nowMs,
  );
  for (; nowMs <= 700_000; nowMs += 250) {
    for (const [text, [fromMs, toMs]] of Object.entries(conditions)) {
      if (nowMs >= fromMs && nowMs <= toMs) log.report(text);
    }
  }
  return lines;
}

it('logs a condition after three seconds, and again after ten minutes', () => {
  expect(linesOf({ away: [0, 700_000] })).toEqual(['3000 away', '603000 away']);
});

it('does not log a short condition, and logs two at the same time', () => {
  expect(linesOf({ brief: [0, 2_000], m1: [1_000, 9_000], m2: [1_000, 9_000] })).toEqual([
    '4000 m1',
    '4000 m2',
  ]);
});
