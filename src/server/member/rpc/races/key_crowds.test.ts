import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { AttemptSchema } from '../../../../shared/api/gen/rpc_pb.ts';
import { KeyCrowds } from './key_crowds.ts';

const versionAt = (version: number) => ({ version, modRevision: version });

/** A key that changes 20 times a second, after three seconds with so many waiters. */
function crowded(waiters: number) {
  const crowds = new KeyCrowds();
  const lost = (atMs: number, pausedMs: number, timeoutMs: number, key = 'a') =>
    crowds.lost(
      key,
      versionAt(Math.floor(atMs / 50)),
      create(AttemptSchema, { pausedMs, timeoutMs }),
      atMs,
    );
  for (let ms = 0; ms < 3_000; ms += 1_000 / waiters) lost(ms, 1_000, 0);
  return lost;
}

it.each([
  [180, 0, 10_000, false],
  [250, 0, 10_000, true],
  [250, 0, 60_000, false],
  [250, 500, 10_000, false],
  [500, 500, 10_000, false],
  [5_000, 0, 0, false],
])('%i waiters, a pause of %i ms, a timeout of %i: refused is %s', (count, paused, timeout, is) => {
  expect(crowded(count)(3_000, paused, timeout).isOverloaded).toBe(is);
});

it('spreads a burst for as long as it has lasted, and refuses none of its first attempts', () => {
  const lost = crowded(1);
  const burst = Array.from({ length: 1_000 }, (_, i) => lost(3_000 + 1.2 * i, 0, 10_000));
  expect(burst.some(({ isOverloaded }) => isOverloaded)).toBe(false);
  expect(burst[10]?.pauseMs).toBeLessThan(25);
  expect(burst[300]?.pauseMs).toBeLessThan(360);
  expect(burst.at(-1)?.pauseMs).toBe(1_000);
});

it('admits few newcomers while an overload lasts, and all soon afterwards', () => {
  const lost = crowded(300);
  const late = Array.from({ length: 500 }, (_, i) => lost(3_000 + 10 * i, 0, 10_000)).slice(-100);
  expect(late.filter(({ isOverloaded }) => !isOverloaded).length).toBeLessThan(40);
  expect(lost(8_000, 0, 10_000, 'b')).toMatchObject({ isOverloaded: false, pauseMs: 0 });
  const calm = Array.from({ length: 20 }, (_, i) => lost(8_000 + 200 * i, 0, 10_000)).slice(10);
  expect(calm.some(({ isOverloaded }) => isOverloaded)).toBe(false);
});

it('gives one loser at a time a turn, for which the winners leave a gap', () => {
  const crowds = new KeyCrowds();
  const [first, asking] = [create(AttemptSchema), { pausedMs: 100, preparedMs: 20 }];
  const lost = (atMs: number, fields = {}) =>
    crowds.lost('a', versionAt(atMs), create(AttemptSchema, fields), atMs);
  expect(lost(0).hasTurn).toBe(false);
  expect([crowds.won('a', first, 10), crowds.won('a', first, 50)]).toEqual([0, 0]);
  expect(lost(60, asking)).toMatchObject({ hasTurn: true, pauseMs: 40 });
  expect(lost(70, asking).hasTurn).toBe(false);
  expect(crowds.won('a', first, 90)).toBe(55);
  expect(crowds.won('a', create(AttemptSchema, asking), 140)).toBe(0);
  expect(lost(141, asking).hasTurn).toBe(true);
});

it('lets few callers retry while first attempts keep the key busy', () => {
  const lost = crowded(300);
  for (let i = 0; i < 1_000; i++) lost(3_000 + 5 * i, 0, 10_000);
  const second = Array.from({ length: 200 }, (_, i) => lost(8_000 + 5 * i, 0, 10_000));
  const admitted = second.filter(({ isOverloaded }) => !isOverloaded);
  expect(admitted.length).toBeLessThan(8);
});

it('refuses no waiter of a burst for the sake of a few newcomers', () => {
  const lost = crowded(300);
  for (let i = 0; i < 5; i++) expect(lost(3_000, 0, 10_000).isOverloaded).toBe(true);
  expect(lost(3_000, 500, 10_000).isOverloaded).toBe(false);
});

it('refuses a waiter once it has refused many newcomers', () => {
  const lost = crowded(500);
  for (let i = 0; i < 10; i++) lost(3_000, 0, 10_000);
  expect(lost(3_000, 500, 10_000).isOverloaded).toBe(true);
});

it('admits a patient caller while it refuses many that have little time', () => {
  const lost = crowded(100);
  const hasty = Array.from({ length: 200 }, (_, i) => lost(3_000 + 5 * i, 0, 1_000));
  expect(hasty.every(({ isOverloaded }) => isOverloaded)).toBe(true);
  expect(lost(4_000, 0, 10_000).isOverloaded).toBe(false);
});
