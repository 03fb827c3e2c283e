import type { MemberMetrics } from '../../../shared/metrics/member_metrics.ts';
import type { NodeEnvironment } from '../../member/node_environment.ts';

type Disk = NodeEnvironment['disk'];
type DiskMetrics = MemberMetrics['disk'];

/**
 * Measures the work of the disk under etcd's names. A sync covers everything written before it, so
 * its duration counts for each kind of row that it covers: the log (etcd's WAL), the state (etcd's
 * backend), a snapshot. A sync that covers none of them is not counted.
 */
export function instrumented<D extends Disk>(
  disk: D,
  metrics: DiskMetrics,
  installing: { set(value: number): void },
  nowMs: () => number,
): D {
  const written = { log: false, state: false, snapshot: false };
  const write = disk.write.bind(disk);
  disk.write = (batch, voter) => {
    for (const { data } of batch.entries) metrics.walWriteBytes.add(data.length);
    written.log ||= batch.entries.length > 0 || batch.hardState !== null;
    if (batch.snapshot) {
      written.snapshot = true;
      installing.set(1);
    }
    write(batch, voter);
  };
  const { state } = disk;
  const put = state.put.bind(state);
  state.put = (table, rows) => {
    written.state = true;
    put(table, rows);
  };
  const sync = disk.sync.bind(disk);
  disk.sync = (done) => {
    const covered = { ...written };
    Object.assign(written, { log: false, state: false, snapshot: false });
    const startMs = nowMs();
    sync((error) => {
      const seconds = (nowMs() - startMs) / 1000;
      if (covered.log) metrics.walFsyncSeconds.observe(seconds);
      if (covered.state) metrics.backendCommitSeconds.observe(seconds);
      if (covered.snapshot) metrics.snapDbFsyncSeconds.observe(seconds);
      if (covered.snapshot) installing.set(0);
      done(error);
    });
  };
  return disk;
}
