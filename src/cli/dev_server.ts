import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, realpathSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { writePrivateFile } from '../node/common/private_file.ts';
import { projectOf } from '../node/common/wrangler_files.ts';
import type { Environment } from '../shared/lib/command.ts';
import { stateDirectory } from './state_directory.ts';

/** How the commands in a project's folder reach the cluster of an `edgetcd dev`. */
export interface DevServer {
  /** The owner's route. */
  readonly url: string;
  readonly token: string;
}

export interface RunningDev {
  /** Its project; outside of one, the folder in which it was started. */
  readonly folder: string;
  /** Null while it starts. */
  readonly server: DevServer | null;
}

/** Earlier releases record no folder. */
interface Announcement extends Partial<DevServer> {
  readonly pid: number;
  readonly folder?: string;
}

/** Each process has a file, so that the end of a second one does not hide the first. */
const FILE = /^edgetcd-dev(-[\w-]+)?\.json$/;
/** The file of the server that was ready first, which the commands use. */
const FIRST = 'edgetcd-dev.json';

/**
 * Earlier releases and other users look beside the local data, which git ignores. People delete
 * that folder to start afresh, so the user's own directory has each announcement too.
 */
const besideData = (folder: string) => join(folder, '.wrangler');
const ofUser = (environment: Environment) => join(stateDirectory(environment), 'dev');

/** Null if the file is missing, or if its process was killed and has left it behind. */
function read(path: string): Announcement | null {
  try {
    const announcement = JSON.parse(readFileSync(path, 'utf8')) as Announcement;
    process.kill(announcement.pid, 0);
    return announcement;
  } catch {
    return null;
  }
}

function filesIn(directory: string): string[] {
  try {
    const names = readdirSync(directory).filter((name) => FILE.test(name) && name !== FIRST);
    return names.map((name) => join(directory, name));
  } catch {
    return [];
  }
}

/** The servers in these folders, and all others of the user. The preferred one comes first. */
export function findDevServers(folders: readonly string[], environment: Environment): RunningDev[] {
  const found = [
    ...folders.flatMap((folder) => {
      // A file may become the first one meanwhile, so that one is read last.
      const paths = [...filesIn(besideData(folder)), join(besideData(folder), FIRST)];
      return paths
        .flatMap((path) => read(path) ?? [])
        .reverse()
        .map((it) => ({ ...it, folder }));
    }),
    ...filesIn(ofUser(environment)).flatMap((path) => read(path) ?? []),
  ];
  return found.map(({ folder = '', url, token }) => ({
    folder,
    server: url && token ? { url, token } : null,
  }));
}

/** Names the server of this process until the process ends. @param server null while it starts */
export function announceDevServer(
  directory: string,
  server: DevServer | null,
  environment: Environment = process.env,
): void {
  const { pid } = process;
  const folder = realpathSync(projectOf(directory) ?? directory);
  const id = createHash('sha256').update(folder).digest('hex').slice(0, 16);
  const first = join(besideData(folder), FIRST);
  const own = join(besideData(folder), `edgetcd-dev-${pid}.json`);
  const paths = [own];
  writePrivateFile(own, JSON.stringify({ ...server, pid } satisfies Announcement));
  if (server !== null && (read(first)?.pid ?? pid) === pid) renameSync(own, first);
  try {
    // Another process may get the id of a killed one.
    for (const path of filesIn(ofUser(environment))) if (!read(path)) rmSync(path, { force: true });
    const lasting = join(ofUser(environment), `edgetcd-dev-${pid}-${id}.json`);
    writePrivateFile(lasting, JSON.stringify({ ...server, pid, folder } satisfies Announcement));
    paths.push(lasting);
  } catch {
    // A user in a container may have no home.
  }
  process.once('exit', () => {
    if (read(first)?.pid === pid) paths.push(first);
    for (const path of paths) rmSync(path, { force: true });
  });
}
