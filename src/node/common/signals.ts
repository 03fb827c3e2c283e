import { execFileSync } from 'node:child_process';
import { closeSync, fstatSync, openSync, readFileSync, readlinkSync } from 'node:fs';
import { isatty } from 'node:tty';

/** The streams that nohup takes from the terminal. That of macOS leaves the input. */
const streams = process.platform === 'darwin' ? [1, 2] : [0, 1, 2];

/** bash and zsh put the program that they start into `_`. dash stays, and shows its command. */
const NOHUP_TRACES = [
  /(^|\s)_=(\S*\/)?nohup(\s|$)/,
  /^\S*sh -c (.*[;&|] *)?(\w+=\S* )*(\S*\/)?nohup ([^;&\n]|>&)*(\n|$)/,
];

/**
 * Whether a hangup ends the program. nohup asks a program to ignore it, but Node resets all ignored
 * signals before any script runs. So it ends a program that starts on a terminal, or whose runners
 * lead to one without a trace of nohup. `exec nohup`, a script file of dash and a runner without a
 * shell leave no trace. On Windows the signal only means that the console closes.
 */
export const endsAtHangup =
  process.platform === 'win32' ||
  streams.some((each) => isatty(each)) ||
  (hasRunner(streams.map(ownStream)) &&
    isInTerminal() &&
    !showsNohup(`_=${process.env['_']}`) &&
    !isUnderNohup(String(process.ppid)));

function ownStream(stream: number): string {
  const stats = fstatSync(stream);
  return `${stats.isSocket() ? 'socket' : stats.isFIFO() ? 'pipe' : 'file'}:${stats.ino}`;
}

/**
 * Whether a program such as concurrently reads the output. One in Node gives its children sockets,
 * and others a pipe for each output. On a terminal, nohup leaves a file, or one pipe for both.
 */
function hasRunner(files: readonly string[]): boolean {
  const [out = '', err = ''] = files.slice(-2);
  const arePipes = [out, err].every((each) => /^(pipe|fifo)/i.test(each));
  return /^(socket|unix)/.test(out) || (arePipes && out !== err);
}

function showsNohup(start: string): boolean {
  return NOHUP_TRACES.some((trace) => trace.test(start));
}

/** The same rule for a runner, which may be in Node too. */
function isUnderNohup(pid: string): boolean {
  // No runner leads to a terminal: a shell has put the job into the background, and has ended.
  if (pid === '1') return true;
  try {
    const { files, parent = '', start } = process.platform === 'linux' ? byProc(pid) : byLsof(pid);
    if (files.some((each) => /\/dev\/(pts|tty)/.test(each))) return false;
    return !hasRunner(files) || showsNohup(start()) || isUnderNohup(parent);
  } catch {
    return false;
  }
}

/** The streams of a process, its parent, and a line each for its command and its variables. */
function byProc(pid: string) {
  const read = (name: string) => readFileSync(`/proc/${pid}/${name}`, 'utf8').replaceAll('\0', ' ');
  return {
    files: streams.map((each) => readlinkSync(`/proc/${pid}/fd/${each}`)),
    parent: /^PPid:\s*(\d+)/m.exec(read('status'))?.[1],
    start: () => `${read('cmdline')}\n${read('environ')}`,
  };
}

function byLsof(pid: string): ReturnType<typeof byProc> {
  const ask = (program: string, ...args: string[]) =>
    execFileSync(program, [...args, '-p', pid], { stdio: 'pipe', encoding: 'utf8' }).trim();
  const [head = '', ...files] = ask('lsof', '-anPw', `-d${streams}`, '-FRftin').split(/\nf\d\nt/);
  return {
    files,
    parent: /^R(\d+)/m.exec(head)?.[1],
    start: () => ['ww', 'eww'].map((flags) => ask('ps', flags, '-o', 'command=')).join('\n'),
  };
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
