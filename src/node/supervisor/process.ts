import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemCode } from '../common/start_error.ts';

/** A process, distinct from a later one with the same pid. */
export interface ProcessId {
  readonly pid: number;
  /** The start time in the format of the operating system. */
  readonly started: string;
}

/** The process with that pid, or null if there is none or only a zombie. */
export function findProcess(pid: number): ProcessId | null {
  const started = process.platform === 'linux' ? startedByProc(pid) : startedByPs(pid);
  return started === null ? null : { pid, started };
}

/** Whether exactly this process still runs. */
export function isAlive(id: ProcessId): boolean {
  if (findProcess(id.pid)?.started === id.started) return true;
  // Earlier releases recorded the local time.
  return process.platform !== 'linux' && startedByPs(id.pid, {}) === id.started;
}

/**
 * Kills the process and waits until it has exited. @returns false if it still runs after
 * `timeoutMs`
 */
export async function killNow(id: ProcessId, timeoutMs: number): Promise<boolean> {
  const stepMs = 20;
  for (let waitedMs = 0; waitedMs <= timeoutMs; waitedMs += stepMs) {
    if (!isAlive(id)) return true;
    sendSignal(id.pid, 'SIGKILL');
    await sleep(stepMs);
  }
  return !isAlive(id);
}

/** Sends a signal. It is no error if the process has already exited. */
export function sendSignal(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (systemCode(error) !== 'ESRCH') throw error;
  }
}

/**
 * The start time in clock ticks since boot, with the id of the boot: after a reboot, the same pid
 * and tick may recur.
 */
function startedByProc(pid: number): string | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The second field is the program's name in parentheses, which may contain any character.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const [state, started] = [fields[0], fields[19]];
    if (state === 'Z' || state === 'X' || started === undefined) return null;
    return `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()}/${started}`;
  } catch {
    return null;
  }
}

/** In UTC, because a laptop changes its time zone while a process runs. */
function startedByPs(pid: number, zone: { TZ?: string } = { TZ: 'UTC' }): string | null {
  try {
    const text = execFileSync('ps', ['-o', 'stat=,lstart=', '-p', String(pid)], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
      env: { ...process.env, LC_ALL: 'C', ...zone },
    }).trim();
    const [state = '', ...started] = text.split(/\s+/);
    return state === '' || state.startsWith('Z') ? null : started.join(' ');
  } catch {
    return null;
  }
}
