import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { BackupBucket } from '../../../shared/api/backup/backup.ts';
import { seededPrng } from '../../../shared/lib/prng.ts';
import { MemberMetrics } from '../../../shared/metrics/member_metrics.ts';
import { Database } from '../../../testing/sql/database.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import { Sql } from '../../storage/sql.ts';
import { UsageRecorder } from './usage_recorder.ts';

const START = Date.UTC(2026, 11, 10);

let nowMs = 0;
let database: Database;

/** An instance of the member. Each has its own counters and clock. */
class Instance {
  readonly metrics = new MemberMetrics();
  readonly sql = new Sql(database);
  readonly usage: UsageRecorder;

  constructor(isRunning = true) {
    const startMs = nowMs;
    const { edge } = this.metrics;
    this.usage = new UsageRecorder(
      this.sql,
      edge,
      () => nowMs - startMs,
      () => nowMs,
    );
    if (isRunning) this.usage.memberHints = () => null;
    this.usage.load();
  }

  /** A client's call that wrote some rows. */
  call(rows = 3): void {
    this.metrics.edge.calls.inc();
    this.sql.counters.rowsWritten += rows;
  }

  /** The value in /metrics. */
  shown(series: string): number {
    this.usage.show(this.metrics);
    const line = this.metrics.render().split('\n');
    return Number(line.find((each) => each.startsWith(`${series} `))?.split(' ')[1]);
  }

  get calls(): number {
    return this.shown('edgetcd_requests_total{kind="call"}');
  }

  /** The rows that the recorder writes for the work. */
  rowsFor(work: () => void): number {
    const before = this.sql.counters.rowsWritten;
    work();
    return this.sql.counters.rowsWritten - before;
  }
}

beforeEach(() => {
  const prng = seededPrng(1);
  const random = vi.spyOn(Math, 'random').mockImplementation(() => prng.next());
  onTestFinished(() => random.mockRestore());
  nowMs = START;
  database = new Database();
  new MetaTable(new Sql(database));
});

it('writes no row after the object has deleted its rows, even if it reports its usage', () => {
  const member = new Instance();
  member.call();
  member.usage.unload();
  expect(member.usage.summary.monthDollars).toBe(0);
  const { rowsWritten } = member.sql.counters;
  member.usage.save();
  expect(member.sql.counters.rowsWritten).toBe(rowsWritten);
});

describe('the usage of a member', () => {
  it('estimates lone requests, of which each has its own instance, for few rows', () => {
    let rows = 0;
    for (let i = 0; i < 8_000; i++) {
      const instance = new Instance();
      instance.call(1);
      rows += instance.rowsFor(() => instance.usage.active.touch());
    }
    expect(Math.abs(new Instance().calls / 8_000 - 1)).toBeLessThan(0.1);
    expect(rows).toBeLessThan(300);
  });

  it.each([
    ['three writes a minute', 3, 6, 60_000],
    ['twenty reads an hour', 20, 0, 3_600_000],
  ])('estimates what follows the last save of an instance: %s', (_, calls, rows, pauseMs) => {
    const bursts = 500;
    for (let i = 0; i < bursts; i++) {
      nowMs += pauseMs;
      const instance = new Instance();
      for (let call = 0; call < calls; call++) {
        instance.call(rows);
        instance.usage.active.touch();
      }
    }
    expect(Math.abs(new Instance().calls / (bursts * calls) - 1)).toBeLessThan(0.15);
  });

  it('writes few rows for lone puts, whose members are idle before the cluster sleeps', () => {
    let rows = 0;
    for (let i = 0; i < 400; i++) {
      const instance = new Instance();
      instance.call(1);
      rows += instance.rowsFor(() => {
        instance.usage.setQuiescent(false);
        instance.usage.active.touch();
        nowMs += 50;
        instance.usage.setQuiescent(true);
      });
    }
    expect(rows).toBeLessThan(40);
  });

  it('saves the usage of a resting follower once a minute, and when the cluster sleeps', () => {
    const follower = new Instance();
    follower.usage.setQuiescent(false);
    let rows = 0;
    for (let heartbeat = 0; heartbeat < 1_500; heartbeat++) {
      nowMs += 100;
      follower.call(1);
      rows += follower.rowsFor(() => follower.usage.active.touch());
    }
    expect(rows).toBe(2);
    follower.usage.setQuiescent(true);
    expect(new Instance().calls).toBe(1_500);
  });

  it('includes the billed requests to the bucket, which deletions are not', async () => {
    const done = async () => null;
    const bucket = { list: done, put: done, get: done, delete: done } as unknown as BackupBucket;
    const { usage } = new Instance();
    const metered = usage.metered(bucket);
    await Promise.all([metered?.list(), metered?.put('a', ''), metered?.delete('a')]);
    expect(usage.usage.month.backups).toBe(2);
  });

  it('continues after a restart, whatever /metrics has shown', () => {
    const first = new Instance();
    for (let i = 1; i <= 5; i++) {
      first.call();
      expect(first.calls).toBe(i);
    }
    const rows = first.shown('edgetcd_storage_rows_written_total');
    expect(rows).toBeGreaterThanOrEqual(15 + 5);
    const second = new Instance();
    expect(second.calls).toBe(5);
    second.call();
    expect(second.calls).toBe(6);
    expect(second.shown('edgetcd_storage_rows_written_total')).toBeGreaterThan(rows + 2);
  });

  it('loses at most the last minute in a crash, for one row a minute', () => {
    const first = new Instance();
    first.usage.active.begin();
    const rows = first.rowsFor(() => {
      for (let second = 0; second < 600; second++) {
        first.usage.active.begin();
        first.metrics.edge.calls.inc();
        first.usage.active.end();
        nowMs += 1_000;
      }
    });
    expect(rows).toBe(9);
    const second = new Instance();
    expect(second.calls).toBeGreaterThan(540);
    expect(second.shown('edgetcd_active_seconds_total')).toBeGreaterThanOrEqual(540);
  });

  it('is saved when nothing keeps the object active any more', () => {
    const first = new Instance();
    first.usage.active.begin();
    first.call();
    nowMs += 12_000;
    first.usage.active.end();
    nowMs += 3_600_000;
    const second = new Instance();
    expect(second.calls).toBe(1);
    expect(second.shown('edgetcd_active_seconds_total')).toBe(12);
  });

  it('costs no row when nothing has changed, or for a single read', () => {
    const instance = new Instance();
    instance.call();
    expect(instance.rowsFor(() => instance.usage.save())).toBe(1);
    nowMs += 3_600_000;
    instance.metrics.edge.inspections.inc();
    const again = () => {
      instance.usage.save();
      instance.usage.active.begin();
      instance.usage.active.end();
    };
    expect(instance.rowsFor(again)).toBe(0);
  });

  it('costs few rows for the scrapes of a member that sleeps', () => {
    const member = new Instance(false);
    const scrape = () => {
      member.metrics.edge.inspections.inc();
      member.metrics.edge.usageRequests.inc();
      member.usage.load();
      expect(member.usage.usage.month.rows_written).toBeLessThan(3);
      return member.shown('edgetcd_requests_total{kind="inspect"}');
    };
    const written = member.rowsFor(() => {
      for (let i = 0; i < 40; i++) scrape();
    });
    expect(written).toBe(2);
    expect(new Instance(false).shown('edgetcd_requests_total{kind="inspect"}')).toBe(scrape());
  });

  it('includes the log, and storage also while the member sleeps', () => {
    const first = new Instance();
    first.sql.run('CREATE TABLE IF NOT EXISTS t (k BLOB PRIMARY KEY, v BLOB NOT NULL)');
    first.sql.run('INSERT INTO t VALUES (?, ?)', new Uint8Array(1), new Uint8Array(1e6));
    first.usage.logged('x'.repeat(1_000));
    first.usage.save();
    nowMs += 10 * 24 * 3_600_000;
    const { month, projection } = new Instance().usage.usage;
    expect(month.logs).toBeCloseTo(2e-6, 9);
    expect(month.storage).toBeCloseTo(0.001 / 3, 4);
    expect(projection.storage).toBeCloseTo(0.001, 4);
    expect(projection.duration).toBe(0);
  });
});
