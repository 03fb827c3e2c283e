import { spawnSync } from 'node:child_process';
import { closeSync, constants, openSync } from 'node:fs';
import { systemCode } from '../common/start_error.ts';
import { DATABASES } from './data_directory.ts';

/**
 * Locks that the kernel holds, for all containers of a machine, and releases when their processes
 * end. Node has no call for them, and the package has no native code, so on Linux the program
 * `flock` takes them. workerd inherits the descriptor, so a member that outlives its supervisor
 * keeps the lock.
 */

export type LockKind = 'exclusive' | 'shared';

/** An open directory. Its lock lasts until every process that has the descriptor has closed it. */
export interface OpenDirectory {
  readonly descriptor: number;
  /** Why the directory has no lock; null if it has one. */
  readonly problem: string | null;
}

/** O_EXLOCK and O_SHLOCK of macOS. */
const OPEN_FLAGS = { exclusive: 0x20, shared: 0x10 } as const;

/** A service may have a short PATH. */
const withSystemPath = () => ({ PATH: `/usr/bin:/bin:${process.env['PATH'] ?? ''}` });

/**
 * Opens a directory with flock(2), which needs no space and no right to write. systemd-tmpfiles
 * also leaves such a directory alone.
 * @returns null if another process has a lock
 */
export function openLocked(directory: string, kind: LockKind): OpenDirectory | null {
  if (process.platform === 'darwin') {
    try {
      const flags = constants.O_RDONLY | constants.O_NONBLOCK | OPEN_FLAGS[kind];
      return { descriptor: openSync(directory, flags), problem: null };
    } catch (error) {
      if (systemCode(error) === 'EAGAIN') return null;
      return { descriptor: openSync(directory, 'r'), problem: `${systemCode(error)}` };
    }
  }
  const descriptor = openSync(directory, 'r');
  // The lock belongs to the open directory, so it outlasts the program that takes it.
  const flags = ['-n', kind === 'shared' ? '-s' : '-x', '3'];
  const { status, stderr, error } = spawnSync('flock', flags, {
    stdio: ['ignore', 'ignore', 'pipe', descriptor],
    env: withSystemPath(),
    encoding: 'utf8',
  });
  if (error) return { descriptor, problem: 'flock of util-linux is not installed' };
  if (status === 0) return { descriptor, problem: null };
  if (status !== 1 || stderr !== '') return { descriptor, problem: stderr.trim() };
  closeSync(descriptor);
  return null;
}

/** F_GETLK (5) asks about a write lock (1), and leaves F_UNLCK (2) if nobody has any lock. */
const FIND_LOCK = `for my $name (glob '*/${DATABASES}/*.sqlite') {
  open my $file, '<', $name or next;
  my $lock = pack 's x30', 1;
  print 'locked' and last if fcntl $file, 5, $lock and unpack('s', $lock) != 2;
}`;

/**
 * Whether a process has a database of the directory open, by the locks of SQLite. These also show
 * the members of releases that do not lock the directory, and members on another machine of a
 * network file system. False without Linux and Perl, which every Debian has.
 */
export function hasOpenDatabase(directory: string): boolean {
  if (process.platform !== 'linux') return false;
  const options = { cwd: directory, env: withSystemPath(), encoding: 'utf8' } as const;
  return spawnSync('perl', ['-e', FIND_LOCK], options).stdout === 'locked';
}
