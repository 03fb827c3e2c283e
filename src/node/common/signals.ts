import { closeSync, openSync } from 'node:fs';
import { isatty } from 'node:tty';

/** The streams that nohup takes from the terminal. That of macOS leaves the input. */
const streams = process.platform === 'darwin' ? [1, 2] : [0, 1, 2];

/**
 * Whether a hangup ends the program. nohup asks a program to ignore it, but Node resets all ignored
 * signals before any script runs. So a program counts as under nohup if it starts without a
 * terminal. On Windows the signal only means that the console closes.
 */
export const endsAtHangup = process.platform === 'win32' || streams.some((each) => isatty(each));

/** The signals that ask the program to end. */
export const END_SIGNALS: readonly NodeJS.Signals[] = endsAtHangup
  ? ['SIGINT', 'SIGTERM', 'SIGHUP']
  : ['SIGINT', 'SIGTERM'];

/**
 * Whether a child gets the program's hangups. A program that has no terminal at all, as under a
 * service manager, gets one only on purpose, such as for a job that reloads its settings.
 */
export function passesHangup(): boolean {
  if (endsAtHangup) return true;
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return false;
  } catch {
    return true;
  }
}
