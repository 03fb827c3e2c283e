import { expect, it, onTestFinished } from 'vitest';
import { ClusterClock } from './clock.ts';

it('does not run a timer that is canceled after it has become due', async () => {
  const clock = new ClusterClock();
  onTestFinished(() => clock.close());
  const ran: string[] = [];
  let cancel = () => {};
  await new Promise<void>((resolve) => {
    clock.after(1, () => cancel());
    cancel = clock.after(1, () => ran.push('canceled'));
    clock.after(1, resolve);
    // All three are due when the real timer fires.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  });
  expect(ran).toEqual([]);
});

it('follows real time after it has passed a distant timer', async () => {
  const clock = new ClusterClock();
  onTestFinished(() => clock.close());
  for (const hours of [1, 24]) clock.after(hours * 3_600_000, () => {});
  await clock.advance(7_200_000);
  const fired = new Promise((resolve) => clock.after(1, () => resolve('fired')));
  expect(await fired).toBe('fired');
});

it('does not move on while the events of a burst still wait', async () => {
  const clock = new ClusterClock();
  onTestFinished(() => clock.close());
  const event = () => new Promise<void>((resolve) => clock.after(0, resolve));
  const burst = async () => {
    await new Promise<void>((resolve) => clock.after(1_000, resolve));
    const startMs = clock.nowMs();
    clock.after(1_000, () => {});
    await Promise.all(Array.from({ length: 500 }, () => event().then(event).then(event)));
    return clock.nowMs() - startMs;
  };
  expect(await clock.hurry(burst(), 60_000)).toBe(0);
});
