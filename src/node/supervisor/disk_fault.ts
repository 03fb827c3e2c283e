import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { messageOf, systemCode } from '../common/start_error.ts';
import { DATABASES } from './data_directory.ts';
import { ownerAdvice } from './owner_advice.ts';

/** Why a member cannot run on its directory, as text for the operator. */
export interface DiskFault {
  readonly cause: string;
  /** The cause and the remedy. */
  readonly reason: string;
  /** The operator must replace the database: waiting does not help. */
  readonly isFinal: boolean;
}

/** Space for the first writes of a member after a start: its state and the journal. */
export const FREE_BYTES_MIN = 8 * 1024 * 1024;

const MEBIBYTE = 1024 * 1024;
const PROBE_BYTES = 4_096;

/**
 * Checks the directory of a member. SQLite opens an unwritable database
 * read-only without an error, and a member on a full disk would exit again and again.
 * @param freeBytesMin the number of bytes that must be free
 */
export function findDiskFault(directory: string, freeBytesMin = 0): DiskFault | null {
  const databases = join(directory, DATABASES);
  const probe = join(databases, 'writable');
  try {
    mkdirSync(databases, { recursive: true });
    for (const name of readdirSync(databases)) {
      if (name.endsWith('.sqlite')) accessSync(join(databases, name), constants.W_OK);
    }
    writeFileSync(probe, new Uint8Array(PROBE_BYTES));
    rmSync(probe);
    return freeBytesOf(databases) < freeBytesMin ? full(directory, freeBytesMin) : null;
  } catch (error) {
    try {
      rmSync(probe, { force: true });
    } catch {
      // The directory is not writable, which the result below reports.
    }
    const code = systemCode(error) ?? messageOf(error);
    if (code === 'ENOSPC' || code === 'EDQUOT')
      return full(directory, Math.max(freeBytesMin, MEBIBYTE));
    const when = `when it can${ownerAdvice(code, directory)}`;
    return temporary(`${directory} cannot be written (${code})`, when);
  }
}

/** The space that is left on the disk of a directory. @throws Error */
export function freeBytesOf(directory: string): number {
  const { bavail, bsize } = statfsSync(directory);
  return bavail * bsize;
}

function full(directory: string, freeBytesMin: number): DiskFault {
  const room = `${Math.ceil(freeBytesMin / MEBIBYTE)} MiB`;
  return temporary(`the disk of ${directory} is full`, `when ${room} are free`);
}

function temporary(cause: string, when: string): DiskFault {
  return { cause, reason: `${cause}: the member starts ${when}`, isFinal: false };
}

/** Whether the directory has databases: the operator must remove damaged ones. */
export function hasDatabases(directory: string): boolean {
  return existsSync(join(directory, DATABASES));
}

/**
 * A line in which workerd or the member reports that SQLite has failed. Clients cannot forge it,
 * because no line begins with their data.
 */
const SQLITE_LINE =
  /^(?:workerd\/\S+ (?:error|warning): .*SQLite failed;.*|(?:stopping: )?(?:StorageError: )?(?:store: )?(?:Error: )?[a-zA-Z/ ]+): SQLITE_([A-Z]+)$/;

/** The disk fault that a line of the member reports, or null. */
export function diskFaultIn(line: string, directory: string): DiskFault | null {
  const code = SQLITE_LINE.exec(line)?.[1];
  if (code === 'CORRUPT' || code === 'NOTADB') {
    const cause = `the database in ${directory} is damaged (SQLITE_${code})`;
    const remedy =
      'remove the member from the cluster, delete this directory, and add the member again; ' +
      'a cluster of one needs a restore';
    return { cause, reason: `${cause}: ${remedy}`, isFinal: true };
  }
  if (code === 'FULL') return full(directory, FREE_BYTES_MIN);
  if (code === 'READONLY' || code === 'CANTOPEN' || code === 'IOERR') {
    return temporary(`the disk of ${directory} fails (SQLITE_${code})`, 'when it works');
  }
  // The gateway reports the error of a commit in words of its own. A client may have caused any
  // other line, so the disk itself decides.
  return line.includes(': SQLITE_') ? findDiskFault(directory, FREE_BYTES_MIN) : null;
}
