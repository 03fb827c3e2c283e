import { describe, expect, it } from 'vitest';
import {
  type Counts,
  costBeyondIncluded,
  costOf,
  KINDS,
  noCounts,
  UsageHistory,
  usageOf,
} from './usage.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const MONTH_SECONDS = 2_592_000;
const START = Date.UTC(2026, 11, 10);

const counts = (some: Partial<Counts>): Counts => ({ ...noCounts(), ...some });

describe('the cost', () => {
  it.each<[string, Partial<Counts>, Partial<Record<string, number>>]>([
    ['nothing', {}, {}],
    ['a million calls', { call: 1e6 }, { requests: 0.15, worker: 0.3 }],
    ['a million requests of peers', { raft: 1e6 }, { requests: 0.15 }],
    ['a million alarms', { alarm: 1e6 }, { requests: 0.15 }],
    ['twenty million messages', { raft_frame: 15e6, stream_frame: 5e6 }, { requests: 0.15 }],
    ['a million rows written', { rowsWritten: 1e6 }, { rows_written: 1 }],
    ['a billion rows read', { rowsRead: 1e9 }, { rows_read: 1 }],
    ['a month of activity', { activeSeconds: MONTH_SECONDS }, { duration: 4.1472 }],
    ['a gigabyte for a month', { byteSeconds: 1e9 * MONTH_SECONDS }, { storage: 0.2 }],
    ['a gigabyte of logs', { logBytes: 1e9 }, { logs: 0.25 }],
    ['a million requests to the bucket', { bucketRequests: 1e6 }, { backups: 4.5 }],
  ])('of %s', (_, some, dollars) => {
    const usage = usageOf(counts(some));
    for (const kind of KINDS) {
      expect(costOf(kind, usage[kind]), kind).toBeCloseTo(dollars[kind] ?? 0, 9);
    }
  });

  it('of three idle members that never sleep is rounded up to whole millions', () => {
    const usage = usageOf(
      counts({
        activeSeconds: 3 * MONTH_SECONDS,
        raft_frame: 40 * MONTH_SECONDS,
        alarm: MONTH_SECONDS / 25,
      }),
    );
    expect(costBeyondIncluded('duration', usage.duration)).toBeCloseTo(12.5, 2);
    expect(costBeyondIncluded('requests', usage.requests)).toBeCloseTo(0.75, 2);
    expect(costBeyondIncluded('rows_written', usage.rows_written)).toBe(0);
  });
});

/** The next instance of a member, some time later. */
function next(history: UsageHistory, atMs: number): UsageHistory {
  const later = new UsageHistory(history.encode(), atMs);
  later.add(noCounts(), 1e9, atMs);
  return later;
}

describe('the history of a member', () => {
  it('continues in the next instance, with the storage of the time between', () => {
    const first = new UsageHistory(null, START);
    first.add(counts({ call: 3, activeSeconds: 10 }), 1e9, START + 10_000);
    const second = next(first, START + DAY);
    second.add(counts({ call: 4, activeSeconds: 5 }), 1e9, START + DAY + 5_000);
    const { call, activeSeconds, byteSeconds } = second.month;
    expect([call, activeSeconds]).toEqual([7, 15]);
    expect(byteSeconds).toBe(1e9 * (DAY / 1000 - 5));
  });

  it('begins again with each month in UTC', () => {
    const december = new UsageHistory(null, START);
    december.add(counts({ call: 3 }), 1e9, Date.UTC(2027, 0) - 1);
    expect(december.month.call).toBe(3);
    const january = next(december, Date.UTC(2027, 0, 2));
    expect(january.month.call).toBe(0);
    expect(january.month.byteSeconds).toBe(1e9 * (DAY / 1000));
  });

  it('never decreases when the clock goes back a little, and follows one that was wrong', () => {
    const history = new UsageHistory(null, START);
    history.add(counts({ call: 1 }), 1e9, START + MINUTE);
    const before = history.month.byteSeconds;
    history.add(counts({ call: 1 }), 1e9, START);
    expect([history.month.call, history.month.byteSeconds]).toEqual([2, before]);
    history.add(noCounts(), 1e9, START + 400 * DAY);
    history.add(counts({ call: 5 }), 1e9, START);
    history.add(counts({ call: 5 }), 1e9, START + MINUTE);
    expect(history.month.call).toBe(10);
  });

  it('starts anew from a text that is damaged', () => {
    expect(new UsageHistory('{"month":', START).month).toEqual(noCounts());
  });
});

describe('a month like the last hour', () => {
  it('has its activity, and the storage of now', () => {
    let history = new UsageHistory(null, START);
    // Much work, and then a second of activity and ten rows in each minute.
    history.add(counts({ activeSeconds: 3_000, rowsWritten: 1e6 }), 5e9, START + HOUR);
    for (let minute = 1; minute <= 90; minute++) {
      const atMs = START + HOUR + minute * MINUTE;
      history = next(history, atMs);
      history.add(counts({ activeSeconds: 1, rowsWritten: 10 }), 2e9, atMs);
    }
    const { duration, rows_written, storage } = history.projection();
    const minutes = MONTH_SECONDS / 60;
    expect(duration / (minutes * 0.128)).toBeCloseTo(1, 1);
    expect(rows_written / (minutes * 10)).toBeCloseTo(1, 1);
    expect(storage).toBeCloseTo(2, 9);
  });

  it('costs only its storage after an hour of sleep', () => {
    const history = new UsageHistory(null, START);
    history.add(counts({ call: 1e6, activeSeconds: 600 }), 1e9, START + 10 * MINUTE);
    const projection = next(history, START + 2 * HOUR).projection();
    expect(projection).toEqual({ ...usageOf(noCounts()), storage: 1 });
  });

  it('takes a member that has just started for idle until then', () => {
    const history = new UsageHistory(null, START);
    history.add(counts({ activeSeconds: 6 }), 0, START + 6_000);
    expect(history.projection().duration).toBeCloseTo((6 / 3_606) * MONTH_SECONDS * 0.128, 6);
    expect(history.measured).toEqual({ seconds: 6, windowSeconds: 3_606 });
    expect(next(history, START + 65 * MINUTE).measured.seconds).toBe(3_900);
    expect(next(history, START + DAY).measured).toEqual({ seconds: 3_600, windowSeconds: 3_600 });
  });

  it('is measured since the oldest part, in the row of a release that kept no start', () => {
    const history = new UsageHistory(null, START);
    history.add(counts({ call: 1 }), 0, START + 12 * MINUTE);
    const { sinceMs: _, ...row } = JSON.parse(history.encode());
    const upgraded = new UsageHistory(JSON.stringify(row), START + 15 * MINUTE);
    expect(next(upgraded, START + 15 * MINUTE).measured.seconds).toBe(5 * 60);
  });
});
