import { describe, expect, it } from 'vitest';
import { MemberMetrics } from '../../../shared/metrics/member_metrics.ts';
import type { NodeEnvironment } from '../../member/node_environment.ts';
import { EntryKind } from '../../raft/message.ts';
import type { PersistBatch } from '../../raft/ready.ts';
import { instrumented } from './instrumented_disk.ts';

/** A disk that confirms a sync when the test calls `confirm`. */
function rig() {
  let nowMs = 0;
  const waiting: ((error: Error | null) => void)[] = [];
  const state = { put: () => {}, delete: () => {} };
  const disk = {
    state,
    write: () => {},
    sync: (done: (error: Error | null) => void) => void waiting.push(done),
  } as unknown as NodeEnvironment['disk'];
  const metrics = new MemberMetrics();
  const installing = metrics.server.snapshotsInProgress;
  const counted = instrumented(disk, metrics.disk, installing, () => nowMs);
  const confirmed: (Error | null)[] = [];
  return {
    disk: counted,
    sync: () => counted.sync((error) => confirmed.push(error)),
    confirm(afterMs: number, error: Error | null = null) {
      nowMs += afterMs;
      waiting.shift()?.(error);
    },
    confirmed,
    value: (series: string) => {
      const line = metrics
        .render()
        .split('\n')
        .find((each) => each.startsWith(`${series} `));
      return Number(line?.split(' ')[1]);
    },
  };
}

const batch = (parts: Partial<PersistBatch>): PersistBatch =>
  ({ hardState: null, snapshot: null, entries: [], commit: 0, sequence: 1, ...parts }) as never;
const entry = { index: 1, term: 1, kind: EntryKind.normal, data: new Uint8Array(100) };

const WAL = 'etcd_disk_wal_fsync_duration_seconds';
const BACKEND = 'etcd_disk_backend_commit_duration_seconds';
const SNAPSHOT = 'etcd_snap_db_fsync_duration_seconds';

describe('the time until writes are durable', () => {
  it('is recorded for the log, the state or both', () => {
    const { disk, sync, confirm, value } = rig();
    disk.write(batch({ entries: [entry, entry] }));
    sync();
    confirm(8);
    expect([value(`${WAL}_count`), value(`${WAL}_sum`)]).toEqual([1, 0.008]);
    expect(value(`${BACKEND}_count`)).toBe(0);
    expect(value('etcd_disk_wal_write_bytes_total')).toBe(200);

    disk.state.put('kv', []);
    sync();
    confirm(4);
    expect([value(`${WAL}_count`), value(`${BACKEND}_count`)]).toEqual([1, 1]);

    disk.write(batch({ entries: [entry] }));
    disk.state.put('kv', []);
    sync();
    confirm(2);
    expect([value(`${WAL}_count`), value(`${BACKEND}_count`)]).toEqual([2, 2]);
  });

  it('is not recorded without writes', () => {
    const { sync, confirm, confirmed, value } = rig();
    sync();
    confirm(5);
    expect(confirmed).toEqual([null]);
    expect([value(`${WAL}_count`), value(`${BACKEND}_count`)]).toEqual([0, 0]);
  });

  it('is recorded for the first sync that covers the write', () => {
    const { disk, sync, confirm, value } = rig();
    disk.write(batch({ entries: [entry] }));
    sync();
    disk.state.put('kv', []);
    sync();
    confirm(1);
    expect([value(`${WAL}_count`), value(`${BACKEND}_count`)]).toEqual([1, 0]);
    confirm(1);
    expect([value(`${WAL}_count`), value(`${BACKEND}_count`)]).toEqual([1, 1]);
  });

  it('is recorded for a snapshot, which also sets the gauge of its installation', () => {
    const { disk, sync, confirm, confirmed, value } = rig();
    const installing = 'etcd_server_snapshot_apply_in_progress_total';
    disk.write(batch({ snapshot: { meta: {} } as never }));
    sync();
    expect(value(installing)).toBe(1);
    const error = new Error('the disk is gone');
    confirm(16, error);
    expect(confirmed).toEqual([error]);
    expect([value(installing), value(`${SNAPSHOT}_count`)]).toEqual([0, 1]);
  });
});
