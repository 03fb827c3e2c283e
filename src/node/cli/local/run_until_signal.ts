import { once } from 'node:events';
import type { Console } from '../../common/console.ts';
import type { LocalCluster } from '../../supervisor/local_cluster.ts';
import { showReady } from '../../supervisor/ready_report.ts';

/**
 * npm forwards a terminal's Ctrl-C, so the process receives it twice within this time. A later one
 * is a second Ctrl-C.
 */
const duplicateSignalMs = 300;

/** Runs a cluster until a signal. @throws StartError when it cannot start or will never serve */
export async function runUntilSignal(
  open: () => Promise<LocalCluster>,
  console: Console,
): Promise<void> {
  const stop = new AbortController();
  const stopped = once(stop.signal, 'abort');
  let cluster: LocalCluster | null = null;
  onSignals(stop, console, () => cluster?.kill());
  try {
    cluster = await open();
    if (!stop.signal.aborted) await cluster.start();
    if (!stop.signal.aborted)
      await Promise.race([stopped, showReady(cluster, console, stop.signal)]);
    await stopped;
  } finally {
    await cluster?.stop();
  }
}

/** The first signal stops the members gracefully; a second Ctrl-C kills them. */
function onSignals(stop: AbortController, console: Console, killAll: () => void): void {
  let firstMs: number | null = null;
  const onSignal = (signal: NodeJS.Signals): void => {
    if (firstMs === null) {
      firstMs = performance.now();
      console.line('stopping …');
      stop.abort();
      return;
    }
    if (signal !== 'SIGINT' || performance.now() - firstMs < duplicateSignalMs) return;
    killAll();
    process.exit(130);
  };
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, onSignal);
  // The process that started this one with a current Node was killed.
  process.on('disconnect', () => onSignal('SIGTERM'));
}
