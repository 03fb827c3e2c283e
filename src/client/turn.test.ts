import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { nowMs } from './limits.ts';
import { type Lines, Turn } from './turn.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => vi.useRealTimers());

function setUp() {
  const lines: Lines = new Map();
  const seen: string[] = [];
  const join = (name: string, timeoutMs = Infinity, isContended = true) => {
    const turn = new Turn(lines, Uint8Array.of(1));
    turn.take(isContended, { deadlineMs: nowMs() + timeoutMs }, new AbortController().signal).then(
      () => seen.push(name),
      ({ outcome }) => seen.push(`${name}: ${outcome}`),
    );
    return turn;
  };
  return { lines, seen, join };
}

it('calls take turns only while the key is contended', async () => {
  const { lines, seen, join } = setUp();
  join('free', Infinity, false);
  for (const [i, turn] of [join('a'), join('b', Infinity, false), join('c')].entries()) {
    await vi.advanceTimersByTimeAsync(1);
    expect(seen).toEqual(['free', 'a', 'b', 'c'].slice(0, i + 2));
    turn.end();
  }
  expect([lines.size, vi.getTimerCount()]).toEqual([0, 0]);
});

it('the newest call is next in a slow line, and a late one has had no effect', async () => {
  const { seen, join } = setUp();
  const [first] = [join('a'), join('b', 900), join('c', 900)];
  await vi.advanceTimersByTimeAsync(400);
  first.end();
  await vi.advanceTimersByTimeAsync(500);
  expect(seen).toEqual(['a', 'c', 'b: none']);
});

it('requests that the platform has ended do not block the line', async () => {
  const { seen, join } = setUp();
  for (let i = 0; i < 100; i++) join('ended');
  vi.clearAllTimers();
  join('alive');
  await vi.advanceTimersByTimeAsync(2_000);
  expect(seen).toContain('alive');
});
