import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import type { Writable } from 'node:stream';
import { duplicateSignalMs } from '../../node/common/service.ts';
import { END_SIGNALS, passesHangup } from '../../node/common/signals.ts';
import { killTree, spawnOnWindows } from './windows_child.ts';

const isWindows = process.platform === 'win32';

/** Signals that end a command, and that its child gets, too. */
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const;

/** How long a child may take to end after SIGTERM. Another client may hold the lock by then. */
const GRACE_MS = 3_000;

/** The exit code of a shell for a program that a signal has ended. */
export function signalCode(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

/**
 * Runs a program in a process group of its own, passes signals on to the group, and ends the group
 * when `lost` fires or this process is killed. @returns the exit code
 */
export async function runChild(
  [file = '', ...args]: readonly string[],
  env: Readonly<Record<string, string>>,
  lost: AbortSignal,
): Promise<number> {
  const options = { env: { ...process.env, ...env }, stdio: 'inherit' } as const;
  const guard = isWindows ? null : startGuard();
  const child = isWindows
    ? spawnOnWindows(file, args, options)
    : spawn(file, args, { ...options, detached: true });
  guard?.write(`${child.pid ?? ''}\n`);
  const signals = SIGNALS.filter((signal) => signal !== 'SIGHUP' || passesHangup());
  const exited = once(child, 'exit') as Promise<[code: number | null, signal: NodeJS.Signals]>;
  const pass = (signal: NodeJS.Signals): void => sendTo(child, signal);
  let late: ReturnType<typeof setTimeout> | undefined;
  const end = (): void => {
    pass('SIGTERM');
    late = setTimeout(() => pass('SIGKILL'), GRACE_MS);
  };
  for (const signal of signals) process.on(signal, pass);
  lost.addEventListener('abort', end);
  try {
    if (lost.aborted) end();
    const [code, signal] = await exited;
    // Programs that the child has started may still run.
    if (lost.aborted) pass('SIGKILL');
    return code ?? signalCode(signal);
  } finally {
    guard?.end('ended\n');
    clearTimeout(late);
    lost.removeEventListener('abort', end);
    for (const signal of signals) process.off(signal, pass);
  }
}

/**
 * Starts a shell that kills a process group when this process dies, even by SIGKILL. The shell
 * reads the id of the group, and then either a second line or the end of its input. It has a
 * session of its own, so a signal for our group does not reach it.
 */
function startGuard(): Writable {
  const script = 'read group && ! read ended && kill -s KILL -- "-$group"';
  const guard = spawn('/bin/sh', ['-c', script], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  });
  // A system without a shell still runs the command.
  guard.on('error', () => undefined).unref();
  return guard.stdin.on('error', () => undefined);
}

function sendTo(child: ChildProcess, signal: NodeJS.Signals): void {
  if (child.pid === undefined) return;
  // The console of Windows gives Ctrl-C to the child itself.
  if (isWindows) return signal === 'SIGINT' ? undefined : killTree(child);
  try {
    process.kill(-child.pid, signal);
  } catch {
    // The child has ended.
  }
}

/** Resolves with the first signal that asks the program to end. A second Ctrl-C ends it at once. */
export function firstSignal(): Promise<NodeJS.Signals> {
  return new Promise((resolve) => {
    const onSignal = (signal: NodeJS.Signals): void => {
      setTimeout(() => process.off(signal, onSignal), duplicateSignalMs).unref();
      resolve(signal);
    };
    for (const signal of END_SIGNALS) process.on(signal, onSignal);
  });
}
