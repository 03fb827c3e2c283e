import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import type { Console } from './console.ts';
import { END_SIGNALS } from './signals.ts';
import { messageOf } from './start_error.ts';

/** What the commands that run until a signal owe to the terminal or the service manager. */

type Log = Pick<Console, 'line' | 'warning'>;

/**
 * npm forwards a terminal's Ctrl-C, so the process receives it twice within this time. A later one
 * is a second Ctrl-C.
 */
export const duplicateSignalMs = 300;

/** The first signal asks for a clean stop. A second Ctrl-C calls `kill` and ends the process. */
export function stopSignal(console: Log, kill: () => void = () => undefined): AbortSignal {
  const stop = new AbortController();
  let firstMs: number | null = null;
  const onSignal = (signal: NodeJS.Signals): void => {
    if (firstMs === null) {
      firstMs = performance.now();
      console.line('stopping …');
      stop.abort();
      return;
    }
    if (signal !== 'SIGINT' || performance.now() - firstMs < duplicateSignalMs) return;
    kill();
    process.exit(130);
  };
  for (const signal of END_SIGNALS) process.on(signal, onSignal);
  // The process that started this one with a current Node was killed.
  process.on('disconnect', () => onSignal('SIGTERM'));
  // The reader of the log may end first, as `tee` does at Ctrl-C. That must not end a server.
  for (const log of [process.stdout, process.stderr]) {
    log.removeAllListeners('error').on('error', () => undefined);
  }
  return stop.signal;
}

export async function untilStopped(stop: AbortSignal): Promise<void> {
  if (!stop.aborted) await once(stop, 'abort');
}

/**
 * Tells systemd that a unit of Type=notify serves. Node has no datagrams on Unix sockets, so
 * systemd-notify sends the message. Only root may send it in the name of the main process.
 */
export async function notifyReady(
  console: Log,
  environment = process.env,
  isRoot = process.getuid?.() === 0,
): Promise<void> {
  const { NOTIFY_SOCKET: socket, SYSTEMD_EXEC_PID: main } = environment;
  if (!socket) return;
  const isAsMain = isRoot && main !== undefined;
  if (!isAsMain) {
    console.line('reporting READY=1 to systemd: a unit with Type=notify needs NotifyAccess=all');
  }
  try {
    const flags = ['--ready', ...(isAsMain ? [`--pid=${main}`] : [])];
    await promisify(execFile)('systemd-notify', flags, { env: environment });
  } catch (error) {
    const [reason] = messageOf(error).split('\n');
    console.warning(`cannot report READY=1 (${reason}): change Type=notify to Type=exec`);
  }
}
