import {
  closeSync,
  fstatSync,
  openSync,
  readFileSync,
  readlinkSync,
  type Stats,
  statSync,
} from 'node:fs';
import { isatty } from 'node:tty';

/** The streams that nohup takes from the terminal. That of macOS leaves the input. */
const streams = process.platform === 'darwin' ? [1, 2] : [0, 1, 2];

/**
 * Whether a hangup ends the program. nohup asks a program to ignore it, but Node resets all ignored
 * signals before any script runs. So a program counts as under nohup if neither it nor its runner
 * starts on a terminal. On Windows the signal only means that the console closes.
 */
export const endsAtHangup =
  process.platform === 'win32' ||
  streams.some((each) => isatty(each)) ||
  (hasRunner(fstatSync(1), fstatSync(2)) && isInTerminal() && !isUnderNohup(process.ppid));

/**
 * Whether a program such as concurrently reads the output. One in Node gives its children sockets,
 * and others a pipe for each output. nohup leaves a file, or one pipe for both.
 */
function hasRunner(out: Stats, err: Stats): boolean {
  return out.isSocket() || (out.isFIFO() && err.isFIFO() && out.ino !== err.ino);
}

/** The same rule for a runner, which may be in Node too. Only Linux shows its streams. */
function isUnderNohup(pid: number): boolean {
  const pathOf = (stream: number) => `/proc/${pid}/fd/${stream}`;
  try {
    if (streams.some((each) => /^\/dev\/(pts|tty)/.test(readlinkSync(pathOf(each))))) return false;
    if (!hasRunner(statSync(pathOf(1)), statSync(pathOf(2)))) return true;
    const [, parent] = /^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? [];
    return isUnderNohup(Number(parent));
  } catch {
    return false;
  }
}

function isInTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}

/** The signals that ask the program to end. */
export const END_SIGNALS: readonly NodeJS.Signals[] = endsAtHangup
  ? ['SIGINT', 'SIGTERM', 'SIGHUP']
  : ['SIGINT', 'SIGTERM'];

/**
 * Whether a child gets the program's hangups. A program that has no terminal at all, as under a
 * service manager, gets one only on purpose, such as for a job that reloads its settings.
 */
export function passesHangup(): boolean {
  return endsAtHangup || !isInTerminal();
}
