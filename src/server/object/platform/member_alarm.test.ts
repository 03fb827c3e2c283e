import { afterEach, expect, it, vi } from 'vitest';
import { limits } from '../../../shared/config.ts';
import { MemberAlarm } from './member_alarm.ts';

/** After so many, the platform gives up. */
const RETRIES_MAX = 6;
const LATER_MS = Date.now() + 3_600_000;

afterEach(() => void vi.restoreAllMocks());

function stored(atMs: number | null = null) {
  const row = { atMs, durableMs: null as number | null };
  const storage = {
    getAlarm: async () => row.atMs,
    setAlarm: async (atMs: number | Date) => void Object.assign(row, { atMs }),
    deleteAlarm: async () => void Object.assign(row, { atMs: null }),
    sync: async () => void Object.assign(row, { durableMs: row.atMs }),
  };
  const counters = { rowsRead: 0, rowsWritten: 0 };
  return { row, counters, alarm: new MemberAlarm(storage, counters) };
}

it('the last failure leaves an alarm, also if the count is unknown', async () => {
  for (const retries of [RETRIES_MAX, undefined]) {
    const { row, alarm } = stored();
    await expect(alarm.handle(() => Promise.reject(new Error('reset')), retries)).rejects.toThrow(
      'reset',
    );
    expect(row.durableMs).not.toBeNull();
  }
});

it('a late success leaves only the alarm that the work has set', async () => {
  const { row, alarm } = stored();
  await alarm.handle(async () => {}, RETRIES_MAX);
  expect(row.atMs).toBeNull();
  await alarm.handle(() => alarm.set(row.atMs), RETRIES_MAX);
  expect(row.atMs).not.toBeNull();
});

it('the first attempt costs no row', async () => {
  const { counters, alarm } = stored();
  await alarm.handle(async () => {}, 0);
  expect(counters.rowsWritten).toBe(0);
});

it('a time that an earlier instance has set costs no row, and a new one waits for no read', async () => {
  const { row, counters, alarm } = await Promise.resolve(stored(LATER_MS));
  await alarm.set(LATER_MS);
  expect(counters.rowsWritten).toBe(0);
  const calls = [alarm.set(LATER_MS), alarm.set(LATER_MS - 1)];
  expect(row.atMs).toBe(LATER_MS - 1);
  await Promise.all(calls);
  expect([row.atMs, counters.rowsWritten]).toEqual([LATER_MS - 1, 1]);
});

it.each([
  ['its handler runs early', null],
  ['other code has moved it', LATER_MS + 1],
])('the same time is set again if %s', async (_, atMs) => {
  const { row, alarm } = stored();
  await alarm.set(LATER_MS);
  row.atMs = atMs;
  await alarm.set(LATER_MS);
  expect(row.atMs).toBe(LATER_MS);
});

it('a time that has come is set again, because its retries may have ended', async () => {
  const { counters, alarm } = await Promise.resolve(stored(LATER_MS));
  vi.spyOn(Date, 'now').mockReturnValue(LATER_MS);
  await alarm.set(LATER_MS);
  expect(counters.rowsWritten).toBe(1);
});

it('a time beyond the longest sleep costs one row a day', async () => {
  const { counters, alarm } = stored();
  for (let hour = 0; hour < 48; hour++) {
    vi.spyOn(Date, 'now').mockReturnValue(hour * 3_600_000);
    await alarm.set(2 * limits.alarmMsMax);
  }
  expect(counters.rowsWritten).toBe(2);
});
