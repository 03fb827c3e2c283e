import type { Console } from '../../node/common/console.ts';
import { notifyReady, stopSignal, untilStopped } from '../../node/common/service.ts';
import type { LocalCluster } from '../../node/supervisor/local_cluster.ts';
import { showReady } from '../../node/supervisor/ready_report.ts';

/** Runs a cluster until a signal. @throws StartError when it cannot start or will never serve */
export async function runUntilSignal(
  open: () => Promise<LocalCluster>,
  console: Console,
): Promise<void> {
  let cluster: LocalCluster | null = null;
  const stop = stopSignal(console, () => cluster?.kill());
  try {
    cluster = await open();
    if (!stop.aborted) await cluster.start();
    if (!stop.aborted) await Promise.race([untilStopped(stop), showReady(cluster, console, stop)]);
    if (!stop.aborted) void notifyReady(console);
    await untilStopped(stop);
  } finally {
    await cluster?.stop();
  }
}
