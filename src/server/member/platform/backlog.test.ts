import { expect, it } from 'vitest';
import { Code, type EtcdError } from '../../../shared/api/errors/error.ts';
import { Backlog, type Job } from './backlog.ts';

it('serves at its full rate under three times as many calls, and new ones at once', () => {
  const backlog = new Backlog<Job>(10_000, 'tooManyLongReads');
  const codes = new Set<number>();
  const reject = ({ code }: EtcdError) => codes.add(code);
  const waitsMs: number[] = [];
  for (let arrivedMs = 0; arrivedMs < 30_000; arrivedMs += 100) {
    for (let i = 0; i < 3; i++) backlog.add({ caller: { timeoutMs: 9_000 }, arrivedMs, reject });
    backlog.review(arrivedMs);
    waitsMs.push(arrivedMs - (backlog.take()?.arrivedMs ?? Number.NaN));
  }
  expect(waitsMs.slice(0, 4)).toEqual([0, 100, 200, 200]);
  expect(Math.max(...waitsMs)).toBe(3_000);
  expect(new Set(waitsMs.slice(100))).toEqual(new Set([0]));
  expect([...codes]).toEqual([Code.resourceExhausted]);
  backlog.review(33_600);
  expect(backlog.isEmpty).toBe(true);
  backlog.add({ caller: { timeoutMs: 9_000 }, arrivedMs: 40_000, reject });
  backlog.review(46_000);
  expect(backlog.isEmpty).toBe(false);
});
