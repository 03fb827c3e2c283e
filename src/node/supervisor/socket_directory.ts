import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { SOCKET_PATH_BYTES_MAX } from '../common/bind.ts';
import { StartError, systemCode } from '../common/start_error.ts';
import { SOCKETS } from './data_directory.ts';

/** The longest name of a socket. Their names are numbers, because those of members may be long. */
const LONGEST = '999';

/**
 * Makes the directory for the sockets between a supervisor and its members. Only its owner can
 * enter it, so no other user of the machine gets around the certificates. It is in the data
 * directory, because a cleaner removes from a temporary one what nobody has used for days.
 * @param descriptor the locked data directory, which the members have under the same number
 * @returns a path that is short enough, until the descriptor is closed
 * @throws StartError
 */
export async function makeSocketDirectory(
  dataDirectory: string,
  descriptor: number,
  warn: (text: string) => void,
): Promise<string> {
  const own = resolve(dataDirectory, SOCKETS);
  const path = fits(own) ? own : `/proc/self/fd/${descriptor}/${SOCKETS}`;
  try {
    rmSync(own, { recursive: true, force: true });
    mkdirSync(own, { mode: 0o700 });
    const server = createServer();
    await once(server.listen(join(path, LONGEST)), 'listening');
    server.close();
    return path;
  } catch (error) {
    // Some shared folders have no sockets, and macOS has no /proc.
    rmSync(own, { recursive: true, force: true });
    const cause = path === own ? systemCode(error) : `${systemCode(error)}, or too long a path`;
    const problem = `${dataDirectory} cannot hold Unix sockets (${cause})`;
    const other = temporaryDirectory(problem);
    warn(`${problem}, so they are in ${other}; set TMPDIR to a directory that nothing cleans`);
    return other;
  }
}

function temporaryDirectory(problem: string): string {
  const prefix = join(tmpdir(), 'edgetcd-');
  try {
    if (fits(`${prefix}XXXXXX`)) return mkdtempSync(prefix);
  } catch {
    // The remedy is the same as for a long path.
  }
  throw new StartError(`${problem}; set TMPDIR to a writable directory with a short path`);
}

function fits(directory: string): boolean {
  return Buffer.byteLength(join(directory, LONGEST)) <= SOCKET_PATH_BYTES_MAX;
}
