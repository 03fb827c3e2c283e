import { closeSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { must } from '../../shared/lib/assert.ts';
import type { Console } from '../common/console.ts';
import { StartError, systemCode } from '../common/start_error.ts';
import { hasOpenDatabase, type LockKind, type OpenDirectory, openLocked } from './kernel_lock.ts';
import { findProcess, isAlive, killNow, type ProcessId } from './process.ts';

/** The processes that use a data directory: the supervisor and its members. */
interface LockContent {
  readonly supervisor: ProcessId;
  readonly members: Readonly<Record<string, ProcessId>>;
}

type Log = Pick<Console, 'warning'>;

const LOCK_FILE = 'lock';
const leftoverTimeoutMs = 3_000;
/** The kernel releases the locks of a killed process only when its last thread has ended. */
const patience = { tries: 6, stepMs: 200 } as const;

/**
 * The exclusive right to run on a data directory, because two processes on the same databases
 * corrupt them. The kernel holds it. The file `lock` names the processes: for error messages, for
 * the next supervisor if this one is killed, and for releases up to 0.5, which have only that file.
 */
export class DirectoryLock {
  /** The open directory. Members inherit it, so the lock lasts as long as any of them. */
  readonly descriptor: number;
  private readonly path: string;
  private readonly members = new Map<string, ProcessId>();
  private released = false;

  private constructor(path: string, descriptor: number) {
    this.path = path;
    this.descriptor = descriptor;
  }

  /**
   * Also kills the members of a dead supervisor, which still have their databases open.
   * @throws StartError when a live process uses the directory
   */
  static async acquire(directory: string, console: Log): Promise<DirectoryLock> {
    const path = join(directory, LOCK_FILE);
    const found = read(path);
    if (found && isAlive(found.supervisor)) throw inUseError(directory, found.supervisor.pid);
    await killOrphans(Object.values(found?.members ?? {}).filter(isAlive), console);
    const { descriptor, problem } = await openUnused(directory, 'exclusive');
    if (problem !== null) {
      console.warning(`cannot lock ${directory} (${problem}): start no second container on it`);
    }
    try {
      replaceStale(path, directory);
    } catch (error) {
      closeSync(descriptor);
      throw error;
    }
    return new DirectoryLock(path, descriptor);
  }

  /**
   * Keeps members out while `work` reads the directory, which may be read-only.
   * @throws StartError when a live process uses the directory
   */
  static async whileReading(directory: string, work: () => void): Promise<void> {
    const found = read(join(directory, LOCK_FILE));
    const user = found && [found.supervisor, ...Object.values(found.members)].find(isAlive);
    if (user) throw inUseError(directory, user.pid);
    const { descriptor } = await openUnused(directory, 'shared');
    try {
      work();
    } finally {
      closeSync(descriptor);
    }
  }

  /** Records a member's process (null: none), so that a later supervisor can kill it. */
  setMember(name: string, pid: number | null): void {
    // A member may exit after the release, when another supervisor may own the directory.
    if (this.released) return;
    const id = pid === null ? null : findProcess(pid);
    if (id === null) this.members.delete(name);
    else this.members.set(name, id);
    // A rename, so that no reader sees a partial file.
    const temporary = `${this.path}.new`;
    writeFileSync(temporary, encode(Object.fromEntries(this.members)));
    renameSync(temporary, this.path);
  }

  release(): void {
    if (this.released) return;
    this.released = true;
    try {
      rmSync(this.path, { force: true });
    } finally {
      closeSync(this.descriptor);
    }
  }
}

async function killOrphans(orphans: readonly ProcessId[], console: Log): Promise<void> {
  for (const orphan of orphans) {
    console.warning(
      `killing process ${orphan.pid}, a member that still runs from an earlier start`,
    );
    if (await killNow(orphan, leftoverTimeoutMs)) continue;
    throw new StartError(`process ${orphan.pid} of an earlier start does not end; kill it first`);
  }
}

/** Locks a directory in which the lock file names no process that this one can see. */
async function openUnused(directory: string, kind: LockKind): Promise<OpenDirectory> {
  for (let tries = 1; ; tries++) {
    const mayRunElsewhere = existsSync(join(directory, LOCK_FILE)) && hasOpenDatabase(directory);
    const opened = mayRunElsewhere ? null : openLocked(directory, kind);
    if (opened !== null) return opened;
    if (tries === patience.tries) throw inUseError(directory, null);
    await sleep(patience.stepMs);
  }
}

function encode(members: LockContent['members']): string {
  const supervisor = must(findProcess(process.pid), 'this process runs');
  const content: LockContent = { supervisor, members };
  return `${JSON.stringify(content, null, 2)}\n`;
}

/** Writes the lock file, unless a process without the kernel's lock has just written its own. */
function replaceStale(path: string, directory: string): void {
  const found = read(path);
  if (found && isAlive(found.supervisor)) throw inUseError(directory, found.supervisor.pid);
  try {
    rmSync(path, { force: true });
    writeFileSync(path, encode({}), { flag: 'wx' });
  } catch (error) {
    const code = systemCode(error);
    if (code === 'EEXIST') throw inUseError(directory, null);
    // On a full disk the call leaves an empty file.
    if (code === 'ENOSPC' || code === 'EDQUOT') rmSync(path, { force: true });
    if (code === undefined) throw error;
    const remedy = 'free some space, or make it writable';
    throw new StartError(`the data directory cannot be written (${path}: ${code}); ${remedy}`);
  }
}

/** The content of the lock, or null if the file is missing or unreadable. */
function read(path: string): LockContent | null {
  try {
    const content = JSON.parse(readFileSync(path, 'utf8'));
    return isLockContent(content) ? content : null;
  } catch {
    return null;
  }
}

function isLockContent(value: unknown): value is LockContent {
  if (typeof value !== 'object' || value === null) return false;
  if (!('supervisor' in value) || !isProcessId(value.supervisor)) return false;
  if (!('members' in value) || typeof value.members !== 'object' || value.members === null) {
    return false;
  }
  return Object.values(value.members).every(isProcessId);
}

function isProcessId(value: unknown): value is ProcessId {
  return (
    typeof value === 'object' &&
    value !== null &&
    'pid' in value &&
    Number.isInteger(value.pid) &&
    'started' in value &&
    typeof value.started === 'string'
  );
}

function inUseError(directory: string, pid: number | null): StartError {
  const owner = pid === null ? 'another process, possibly in another container' : `process ${pid}`;
  return new StartError(
    `the data directory ${directory} is in use by ${owner}; stop it, or choose another with --data-dir`,
  );
}
