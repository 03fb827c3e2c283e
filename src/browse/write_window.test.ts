import { describe, expect, it } from 'vitest';
import { importLimits } from '../shared/config/import.ts';
import { type Sent, WriteWindow } from './write_window.ts';

interface Way {
  readonly roundTripMs: number;
  /** What the member needs for a transaction. It serves one after the other. */
  readonly serviceMs: number;
  /** Whether another client writes before this transaction. */
  readonly isShared?: (at: number) => boolean;
}

/** Sends 400 transactions. @returns the time of all, and how long each has waited at the member */
function simulate({ roundTripMs, serviceMs, isShared }: Way) {
  const window = new WriteWindow();
  const flying: { sent: Sent; revision: number; endMs: number }[] = [];
  const waitsMs: number[] = [];
  let [nowMs, freeMs, revision] = [0, 0, 1];
  while (waitsMs.length < 400 || flying.length > 0) {
    while (waitsMs.length < 400 && flying.length < window.size) {
      const arrivalMs = nowMs + roundTripMs / 2;
      revision += isShared?.(waitsMs.length) ? 2 : 1;
      waitsMs.push(Math.max(0, freeMs - arrivalMs));
      freeMs = Math.max(freeMs, arrivalMs) + serviceMs;
      flying.push({ sent: window.begin(nowMs), revision, endMs: freeMs + roundTripMs / 2 });
    }
    for (const first of flying.splice(0, 1)) {
      nowMs = first.endMs;
      window.end(first.sent, first.revision, nowMs);
    }
  }
  return { ms: nowMs, waitsMs };
}

describe('the window', () => {
  it.each([
    ['alone', undefined],
    ['beside an app', () => true],
  ])('keeps a distant member busy, %s', (_, isShared) => {
    const { ms } = simulate({ roundTripMs: 100, serviceMs: 10, ...(isShared && { isShared }) });
    expect(ms).toBeLessThan(1.3 * 400 * 10);
  });

  it('shortens the queue once another client writes', () => {
    const { waitsMs } = simulate({ roundTripMs: 1, serviceMs: 10, isShared: (at) => at > 100 });
    expect(waitsMs[99]).toBeGreaterThan(100);
    expect(Math.max(...waitsMs.slice(160))).toBeLessThan(2 * importLimits.sharedDelayMs);
  });

  it('bounds the queue at a slow member, although nobody else writes', () => {
    const { waitsMs } = simulate({ roundTripMs: 1, serviceMs: 100 });
    expect(Math.max(...waitsMs)).toBeLessThan(2 * importLimits.loneDelayMs);
  });

  it('knows a revision only when no request in flight can get an earlier one', () => {
    const window = new WriteWindow();
    window.end(window.begin(0), 5, 1);
    const [slow, fast] = [window.begin(1), window.begin(1)];
    window.end(fast, 7, 2);
    expect(window.known).toBe(5);
    const later = window.begin(2);
    window.end(slow, 6, 3);
    expect(window.known).toBe(7);
    window.end(later, null, 4);
    expect(window.known).toBe(7);
  });
});
