import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { ActiveTime } from './active_time.ts';
import { Timers } from './timers.ts';

const START_MS = 1_000_000;

/** Timers on a clock that follows the fake one. Records when the alarm fires. */
class Rig {
  readonly nowMs = () => Date.now() - START_MS;
  readonly active = new ActiveTime(this.nowMs);
  readonly timers = new Timers(this.nowMs, this.active);
  readonly rings: number[] = [];

  set(atMs: number | null): void {
    this.timers.set(atMs, () => this.rings.push(Date.now() - START_MS));
  }
}

beforeEach(() => {
  vi.useFakeTimers({ now: START_MS });
});
afterEach(() => {
  vi.useRealTimers();
});

describe('the alarm', () => {
  it('fires once, at its time', () => {
    const rig = new Rig();
    rig.set(100);
    vi.advanceTimersByTime(99);
    expect(rig.rings).toEqual([]);
    vi.advanceTimersByTime(1_000);
    expect(rig.rings).toEqual([100]);
  });

  it('can be moved to an earlier time', () => {
    const rig = new Rig();
    rig.set(100);
    rig.set(50);
    vi.advanceTimersByTime(1_000);
    expect(rig.rings).toEqual([50]);
  });

  it('fires early if it was moved to a later time, and can be set again', () => {
    const rig = new Rig();
    rig.set(50);
    rig.set(100);
    vi.advanceTimersByTime(60);
    expect(rig.rings).toEqual([50]);
    rig.set(100);
    vi.advanceTimersByTime(1_000);
    expect(rig.rings).toEqual([50, 100]);
  });

  it('can be cancelled', () => {
    const rig = new Rig();
    rig.set(50);
    rig.set(null);
    vi.advanceTimersByTime(1_000);
    expect(rig.rings).toEqual([]);
    expect(vi.getTimerCount()).toBe(0);
    rig.set(1_200);
    vi.advanceTimersByTime(1_000);
    expect(rig.rings).toEqual([1_200]);
  });

  it('fires soon if its time has passed', () => {
    const rig = new Rig();
    vi.advanceTimersByTime(500);
    rig.set(100);
    expect(rig.rings).toEqual([]);
    vi.advanceTimersByTime(1);
    expect(rig.rings).toHaveLength(1);
  });

  it('can be set in its own callback', () => {
    const rig = new Rig();
    let left = 3;
    const ring = () => {
      rig.rings.push(Date.now() - START_MS);
      if (--left > 0) rig.timers.set(Date.now() - START_MS + 10, ring);
    };
    rig.timers.set(10, ring);
    vi.advanceTimersByTime(1_000);
    expect(rig.rings).toEqual([10, 20, 30]);
  });
});

describe('the other timers', () => {
  it('are independent of the alarm and of each other', async () => {
    const rig = new Rig();
    const order: string[] = [];
    rig.set(20);
    rig.timers.after(() => order.push('after'), 10);
    rig.timers.defer(() => order.push('deferred'));
    void rig.timers.sleep(15).then(() => order.push('slept'));
    await vi.advanceTimersByTimeAsync(30);
    expect(order).toEqual(['deferred', 'after', 'slept']);
    expect(rig.rings).toEqual([20]);
  });

  it('run deferred callbacks in a later task', () => {
    const rig = new Rig();
    let rung = false;
    rig.timers.defer(() => {
      rung = true;
    });
    expect(rung).toBe(false);
    vi.advanceTimersByTime(1);
    expect(rung).toBe(true);
  });
});

it('the object is active while a timer is pending', () => {
  const rig = new Rig();
  rig.set(100);
  rig.set(50);
  rig.timers.after(() => {}, 70);
  vi.advanceTimersByTime(1_000);
  expect(rig.active.ms).toBe(70);
  rig.set(2_000);
  vi.advanceTimersByTime(30);
  rig.set(null);
  vi.advanceTimersByTime(1_000);
  expect(rig.active.ms).toBe(100);
});

describe('a reading of the clock', () => {
  it('is trusted only before the earliest pending timer', () => {
    const rig = new Rig();
    let heldMs = 9;
    const timers = new Timers(() => heldMs, rig.active);
    const cancelFirst = timers.schedule(() => {}, 1);
    timers.after(() => {}, 11);
    expect(timers.trustedNowMs()).toBe(9);
    heldMs = 10;
    expect(timers.trustedNowMs()).toBeNull();
    cancelFirst();
    expect(timers.trustedNowMs()).toBe(10);
    heldMs = 20;
    expect(timers.trustedNowMs()).toBeNull();
  });

  it('is not trusted in the event of a timer, which still holds the clock', async () => {
    const { timers } = new Rig();
    const reading = timers.sleep(10).then(() => timers.trustedNowMs());
    await vi.advanceTimersByTimeAsync(10);
    expect(await reading).toBeNull();
    vi.advanceTimersByTime(1);
    expect(timers.trustedNowMs()).toBe(11);
  });

  it('is not held before a delay has ended, although the platform cuts off fractions', () => {
    const rig = new Rig();
    rig.set(10.5);
    vi.runAllTimers();
    expect(rig.rings).toEqual([11]);
    expect(rig.timers.trustedNowMs()).toBeNull();
  });

  it.each([
    { timer: 'that was set for the past', ms: -5, readings: [0], heldMs: 0 },
    { timer: 'that was set while the clock advanced', ms: 10, readings: [0, 1], heldMs: 11 },
  ])('is not trusted in the event of a timer $timer', ({ ms, readings, heldMs }) => {
    const left = [...readings];
    const timers = new Timers(() => left.shift() ?? heldMs, new Rig().active);
    timers.schedule(() => {}, ms);
    vi.runAllTimers();
    left.length = 0;
    expect(timers.trustedNowMs()).toBeNull();
  });
});
