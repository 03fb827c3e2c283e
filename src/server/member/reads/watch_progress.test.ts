import { describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { ResponseHeaders } from '../raft_node/response_headers.ts';
import { ProgressNotifier } from './watch_progress.ts';

/** Streams with a clock that the test controls. */
class Clock {
  readonly environment = new FakeEnvironment({ watchProgressNotifyIntervalMs: 1_000 });
  readonly node = new FakeNode(this.environment);
  readonly streams = new ProgressNotifier(
    this.environment,
    this.node.node,
    new ResponseHeaders(this.environment, this.node.node),
  );

  get timerCount(): number {
    return this.environment.timers.length;
  }

  advance(ms: number): void {
    this.environment.advance(ms);
  }

  stream(wantsProgress: boolean) {
    const stream = {
      wantsProgress,
      noticesMs: [] as number[],
      rechecks: 0,
      notifyProgress: () => void stream.noticesMs.push(this.environment.timeMs),
      recheck: () => void stream.rechecks++,
      saveAgain: () => {},
    };
    this.streams.add(stream);
    this.streams.changed(stream);
    return stream;
  }
}

describe('progress notifications', () => {
  it('are spread over time, at most 10% later than the interval', () => {
    const clock = new Clock();
    const streams = Array.from({ length: 20 }, () => clock.stream(true));
    clock.advance(10_000);
    for (const { noticesMs } of streams) {
      const gaps = noticesMs.map((atMs, i) => atMs - (noticesMs[i - 1] ?? 0));
      expect(Math.min(...gaps)).toBeGreaterThanOrEqual(1_000);
      // The jitter, and the period of the timer.
      expect(Math.max(...gaps)).toBeLessThanOrEqual(1_120);
    }
    expect(new Set(streams.map(({ noticesMs }) => noticesMs.join())).size).toBeGreaterThan(10);
  });

  it('follow the ticks of a resting follower, and have a timer again after the rest', () => {
    const clock = new Clock();
    const { noticesMs } = clock.stream(true);
    const task = clock.streams.tasks.watchProgress;
    expect(task.nextMs()).toBeNull();
    clock.node.isResting = true;
    for (const pauseMs of [0, 1_500]) {
      clock.advance(pauseMs);
      expect(task.nextMs()).toBe(0);
      task.run();
      expect(clock.timerCount).toBe(0);
    }
    expect(noticesMs).toEqual([1_500]);
    clock.node.isResting = false;
    expect(task.nextMs()).toBe(0);
    task.run();
    expect([clock.timerCount, task.nextMs()]).toEqual([1, null]);
  });

  it('need no timer if no watch requests them', () => {
    const clock = new Clock();
    const silent = clock.stream(false);
    expect(clock.timerCount).toBe(0);
    const stream = clock.stream(true);
    expect(clock.timerCount).toBe(1);
    clock.streams.delete(stream);
    silent.wantsProgress = true;
    clock.streams.changed(silent);
    silent.wantsProgress = false;
    clock.streams.changed(silent);
    clock.advance(5_000);
    expect(clock.timerCount).toBe(0);
    expect([...stream.noticesMs, ...silent.noticesMs]).toEqual([]);
  });
});

describe('watch streams', () => {
  it('check their permissions again after a change', () => {
    const clock = new Clock();
    const [first, second] = [clock.stream(false), clock.stream(true)];
    clock.streams.delete(first);
    clock.streams.recheckPermissions();
    expect([first.rechecks, second.rechecks, clock.streams.size]).toEqual([0, 1, 1]);
  });

  it('share the header of a revision until the term changes', () => {
    const { streams } = new Clock();
    const header = streams.header(5);
    expect(streams.header(5)).toBe(header);
    expect(streams.header(6)).not.toBe(header);
    const clock = new Clock();
    const before = clock.streams.header(5);
    clock.node.soft = { ...clock.node.soft, term: 2 };
    expect(clock.streams.header(5)).not.toBe(before);
    expect(clock.streams.header().revision).toBe(0n);
  });
});
