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
