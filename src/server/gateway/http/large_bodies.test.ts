import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { LargeBodies } from './large_bodies.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function request(bytes: number, timeout: string): Request {
  const headers = { 'content-length': String(bytes), 'grpc-timeout': timeout };
  return new Request('http://edgetcd.example/', { method: 'POST', headers });
}

function setUp() {
  const bodies = new LargeBodies();
  const begun: string[] = [];
  const begin = (name: string, bytes: number, timeout = '') => {
    let finish = () => {};
    const done = bodies.run(request(bytes, timeout), () => {
      begun.push(name);
      return new Promise<string>((resolve) => {
        finish = () => resolve(name);
      });
    });
    return { done, finish: () => finish() };
  };
  return { begun, begin };
}

it('reads large bodies only when they fit beside the others', async () => {
  const { begun, begin } = setUp();
  const first = begin('first', limits.largeBodiesBytesMax);
  const second = begin('second', limits.largeBodyBytes);
  begin('small', limits.largeBodyBytes - 1);
  begin('too large', limits.bodyBytesMax + 1);
  await vi.advanceTimersByTimeAsync(0);
  expect(begun.sort()).toEqual(['first', 'small', 'too large']);
  first.finish();
  expect(await first.done).toBe('first');
  await vi.advanceTimersByTimeAsync(0);
  expect(begun.at(-1)).toBe('second');
  second.finish();
  expect(await second.done).toBe('second');
});

it('refuses a request that has waited for long, and goes on with the next one', async () => {
  const { begun, begin } = setUp();
  const first = begin('first', limits.largeBodiesBytesMax);
  const refused = expect(begin('late', limits.largeBodyBytes).done).rejects.toThrow(
    ERRORS.tooManyLargeBodies[1],
  );
  await vi.advanceTimersByTimeAsync(limits.assumedTimeoutMs);
  await refused;
  begin('next', limits.largeBodiesBytesMax);
  first.finish();
  await vi.advanceTimersByTimeAsync(0);
  expect(begun).toEqual(['first', 'next']);
});

it('lets a request wait by its own timeout', async () => {
  const { begun, begin } = setUp();
  const first = begin('first', limits.largeBodiesBytesMax);
  const refused = expect(begin('hurried', limits.largeBodyBytes, '3S').done).rejects.toThrow();
  begin('patient', limits.largeBodyBytes, '60S');
  await vi.advanceTimersByTimeAsync(2_100);
  await refused;
  await vi.advanceTimersByTimeAsync(8_000);
  first.finish();
  await vi.advanceTimersByTimeAsync(0);
  expect(begun).toEqual(['first', 'patient']);
});

// The runtime runs no code of a request that has ended, so room that it got later would be lost.
it('takes a refused request out of the queue', async () => {
  const { begun, begin } = setUp();
  begin('first', limits.largeBodyBytes);
  const refused = expect(begin('late', limits.largeBodiesBytesMax).done).rejects.toThrow();
  await vi.advanceTimersByTimeAsync(limits.assumedTimeoutMs);
  await refused;
  begin('next', limits.largeBodyBytes);
  await vi.advanceTimersByTimeAsync(0);
  expect(begun).toEqual(['first', 'next']);
});

it('gets back the room of ended requests while the next one still waits', async () => {
  const { begun, begin } = setUp();
  begin('ended', limits.largeBodiesBytesMax);
  await vi.advanceTimersByTimeAsync(0);
  vi.clearAllTimers();
  begin('next', limits.largeBodiesBytesMax, '10S');
  await vi.advanceTimersByTimeAsync(2_500);
  expect(begun).toEqual(['ended', 'next']);
});

it('takes no request for ended after a pause of the isolate', async () => {
  const { begun, begin } = setUp();
  for (const name of ['first', 'second']) begin(name, limits.largeBodiesBytesMax);
  vi.setSystemTime(Date.now() + 10_000);
  await vi.advanceTimersByTimeAsync(5_000);
  expect(begun).toEqual(['first']);
});

it('gets back the room of all requests that the platform has dropped while they waited', async () => {
  const { begun, begin } = setUp();
  const first = begin('first', limits.largeBodiesBytesMax);
  await vi.advanceTimersByTimeAsync(0);
  for (let i = 0; i < 3; i++) {
    // Nothing that the request awaits ever ends.
    vi.spyOn(Promise, 'race').mockReturnValueOnce(new Promise(() => {}));
    begin('dropped', limits.largeBodiesBytesMax);
  }
  first.finish();
  await vi.advanceTimersByTimeAsync(limits.openWorkMs);
  begin('next', limits.largeBodiesBytesMax);
  await vi.advanceTimersByTimeAsync(0);
  expect(begun).toEqual(['first', 'next']);
});
