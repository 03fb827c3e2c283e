import { expect, it } from 'vitest';
import { MemberAlarm } from './member_alarm.ts';

/** After so many, the platform gives up. */
const RETRIES_MAX = 6;

function stored() {
  const row = { atMs: null as number | null, durableMs: null as number | null };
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
