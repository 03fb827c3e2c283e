import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { projectOf } from '../node/common/wrangler_files.ts';

/** How the commands in a project's folder reach the cluster of an `edgetcd dev`. */
export interface DevServer {
  /** The owner's route. */
  readonly url: string;
  readonly token: string;
}

/** A running `edgetcd dev`. It has no server while it starts. */
interface Announcement extends Partial<DevServer> {
  readonly pid: number;
}

/** Each process has a file, so that the end of a second one does not hide the first. */
const FILE = /^edgetcd-dev(-\d+)?\.json$/;
/** The file of the server that was ready first, which the commands use. */
const FIRST = 'edgetcd-dev.json';

/** The folder for which a server runs that was started in this directory. */
export function devFolderOf(directory: string): string {
  return projectOf(directory) ?? directory;
}

/** Beside the local data, which git ignores. */
const filesOf = (directory: string) => join(devFolderOf(directory), '.wrangler');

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

/** The servers in the project of this directory, the preferred one first. Null: it is starting. */
export function findDevServers(directory: string): (DevServer | null)[] {
  const folder = filesOf(directory);
  let names: string[];
  try {
    names = readdirSync(folder).filter((name) => FILE.test(name) && name !== FIRST);
  } catch {
    return [];
  }
  // A file may become the first one meanwhile, so that one is read last.
  const found = [...names, FIRST].flatMap((name) => read(join(folder, name)) ?? []).reverse();
  const ready = found.flatMap(({ url, token }) => (url && token ? { url, token } : []));
  return ready.length === 0 && found.length > 0 ? [null] : ready;
}

/** Names the server of this process until the process ends. @param server null while it starts */
export function announceDevServer(directory: string, server: DevServer | null): void {
  const folder = filesOf(directory);
  const [first, own] = [join(folder, FIRST), join(folder, `edgetcd-dev-${process.pid}.json`)];
  const part = `${own}.part`;
  mkdirSync(folder, { recursive: true });
  // An earlier file may have another mode.
  rmSync(part, { force: true });
  writeFileSync(part, JSON.stringify({ ...server, pid: process.pid }), { mode: 0o600 });
  renameSync(part, own);
  if (server !== null && (read(first)?.pid ?? process.pid) === process.pid) renameSync(own, first);
  process.once('exit', () => {
    rmSync(own, { force: true });
    if (read(first)?.pid === process.pid) rmSync(first, { force: true });
  });
}
