import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '../../shared/lib/assert.ts';
import type { Console } from '../common/console.ts';
import { StartError, systemCode } from '../common/start_error.ts';
import { findProcess, isAlive, killNow, type ProcessId } from './process.ts';

/** The processes that use a data directory: the supervisor and its members. */
interface LockContent {
  readonly supervisor: ProcessId;
  readonly members: Readonly<Record<string, ProcessId>>;
}

/** A lock file without readable content is still being written, unless it is older than this. */
const writeTimeoutMs = 5_000;
const leftoverTimeoutMs = 3_000;

/**
 * The exclusive right to run on a data directory, because two processes on the same databases
 * corrupt them. A new process takes over the lock of a dead one.
 */
export class DirectoryLock {
  /** Members that a dead supervisor left running: they still have the databases open. */
  readonly leftovers: readonly ProcessId[];
  private readonly path: string;
  private readonly members = new Map<string, ProcessId>();
  private released = false;

  private constructor(path: string, leftovers: readonly ProcessId[]) {
    this.path = path;
    this.leftovers = leftovers;
  }

  /** @throws StartError when a live process holds the lock */
  static acquire(directory: string): DirectoryLock {
    const path = join(directory, 'lock');
    if (create(path)) return new DirectoryLock(path, []);
    const leftovers = removeStale(path, directory);
    // Another process may have created its lock in between.
    if (!create(path)) throw inUseError(directory, read(path)?.supervisor.pid);
    return new DirectoryLock(path, leftovers);
  }

  /** For a reader that cannot write. @throws StartError when a live process uses the directory */
  static checkUnused(directory: string): void {
    const found = read(join(directory, 'lock'));
    const user = found && [found.supervisor, ...Object.values(found.members)].find(isAlive);
    if (user) throw inUseError(directory, user.pid);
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
    this.released = true;
    rmSync(this.path, { force: true });
  }
}

/** Kills the members of a dead supervisor, which still have their databases open. */
export async function killOrphans(lock: DirectoryLock, console: Console): Promise<void> {
  for (const leftover of lock.leftovers) {
    console.warning(
      `killing process ${leftover.pid}, a member that still runs from an earlier start`,
    );
    if (await killNow(leftover, leftoverTimeoutMs)) continue;
    throw new StartError(`process ${leftover.pid} of an earlier start does not end; kill it first`);
  }
}

function encode(members: LockContent['members']): string {
  const supervisor = must(findProcess(process.pid), 'this process runs');
  const content: LockContent = { supervisor, members };
  return `${JSON.stringify(content, null, 2)}\n`;
}

/** Creates the lock file. @returns false if it exists */
function create(path: string): boolean {
  try {
    writeFileSync(path, encode({}), { flag: 'wx' });
    return true;
  } catch (error) {
    const code = systemCode(error);
    if (code === 'EEXIST') return false;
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

/**
 * Removes the lock of a dead process. @returns the members that it left running @throws StartError
 * when the owner is alive
 */
function removeStale(path: string, directory: string): ProcessId[] {
  const found = read(path);
  if (found === null && ageMs(path) < writeTimeoutMs) throw inUseError(directory, undefined);
  if (found !== null && isAlive(found.supervisor)) {
    throw inUseError(directory, found.supervisor.pid);
  }
  // The file is renamed and read again rather than deleted, because it may be a different one:
  // 1. This process reads the lock of a dead supervisor.
  // 2. Another process removes that lock and creates its own.
  // 3. This process renames the new lock, finds its owner alive, and puts it back.
  const aside = `${path}.stale.${process.pid}`;
  try {
    renameSync(path, aside);
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return [];
    throw error;
  }
  const moved = read(aside);
  if (moved !== null && isAlive(moved.supervisor)) {
    renameSync(aside, path);
    throw inUseError(directory, moved.supervisor.pid);
  }
  rmSync(aside, { force: true });
  return Object.values(found?.members ?? {}).filter(isAlive);
}

function ageMs(path: string): number {
  try {
    return Date.now() - statSync(path).mtimeMs;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}

function inUseError(directory: string, pid: number | undefined): StartError {
  const owner = pid === undefined ? 'another process that is starting' : `process ${pid}`;
  return new StartError(
    `the data directory ${directory} is in use by ${owner}; stop it, or choose another with --data-dir`,
  );
}
