import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { limits } from '../../../shared/config.ts';
import { OpenWork } from './open_work.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it('gives back once, at the end or after a time', () => {
  const work = new OpenWork();
  const given: string[] = [];
  const end = work.begin(() => given.push('ended'));
  work.begin(() => given.push('dropped'));
  end();
  end();
  work.expire();
  expect(given).toEqual(['ended']);
  vi.advanceTimersByTime(limits.openWorkMs - 1);
  work.begin(() => given.push('young'));
  vi.advanceTimersByTime(1);
  work.expire();
  work.expire();
  expect(given).toEqual(['ended', 'dropped']);
});
