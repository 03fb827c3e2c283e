import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { projectConfiguration } from '../node/common/wrangler_files.ts';

/** How the commands in a project's folder reach the cluster of its `edgetcd dev`. */
export interface DevServer {
  /** The owner's route. */
  readonly url: string;
  readonly token: string;
}

/** Beside the local data, which git ignores. */
function pathIn(directory: string): string {
  const configuration = projectConfiguration(directory);
  const project = configuration === null ? directory : dirname(configuration);
  return join(project, '.wrangler', 'edgetcd-dev.json');
}

/** Null unless `edgetcd dev` runs in the project of this directory. */
export function findDevServer(directory: string): (DevServer & { readonly pid: number }) | null {
  try {
    const { url, token, pid } = JSON.parse(readFileSync(pathIn(directory), 'utf8'));
    // A server that was killed leaves its file behind.
    process.kill(pid, 0);
    return { url, token, pid };
  } catch {
    return null;
  }
}

/** Names the server of this process until the process ends. */
export function announceDevServer(directory: string, server: DevServer): void {
  const path = pathIn(directory);
  mkdirSync(dirname(path), { recursive: true });
  // An earlier file may have another mode.
  rmSync(path, { force: true });
  writeFileSync(path, JSON.stringify({ ...server, pid: process.pid }), { mode: 0o600 });
  process.once('exit', () => {
    if (findDevServer(directory)?.pid === process.pid) rmSync(path, { force: true });
  });
}
