import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundleWorker } from '../../src/node/supervisor/bundle.ts';

/** The commit with which the upgrade tests and `npm run compare` compare the checkout. */
export const LAST_RELEASE = 'f9cd8e7';

/**
 * The commit of the previous release, whose members and gateway must work together with today's,
 * and its level in src/shared/config/features.ts. `UPGRADE_FROM=59595c0:2` names another build.
 */
const [PREVIOUS = '', level] = (process.env['UPGRADE_FROM'] ?? `${LAST_RELEASE}:7`).split(':');
export const PREVIOUS_FEATURE_LEVEL = Number(level);
/** The version of etcd that its members report. */
export const PREVIOUS_ETCD_VERSION = '3.7.1';

const root = fileURLToPath(new URL('../..', import.meta.url));

const WORKER = "export * from './src/worker.ts'; export { default } from './src/worker.ts';";

/**
 * Bundles the Worker of the previous release, from the history of this repository.
 * @param entry another module, which imports from `./src`
 */
export function bundlePrevious(entry = WORKER, commit = PREVIOUS): Promise<string> {
  return withPrevious((directory) => {
    writeFileSync(join(directory, 'entry.ts'), entry);
    return bundleWorker(join(directory, 'entry.ts'));
  }, commit);
}

/** Gives the work a checkout of the previous release. */
export async function withPrevious<T>(
  work: (directory: string) => Promise<T>,
  commit = PREVIOUS,
): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), 'edgetcd-release-'));
  try {
    extractSource(commit, directory);
    symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
    return await work(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Writes what a build of the commit needs into the directory. */
export function extractSource(commit: string, directory: string): void {
  const paths = ['src', 'package.json', 'wrangler.toml'];
  const options = { cwd: root, maxBuffer: 64 * 1024 * 1024 };
  const input = execFileSync('git', ['archive', commit, ...paths], options);
  execFileSync('tar', ['-x', '-C', directory], { input });
}

/** Loads a module of the previous release into this process. @param entry imports from `./src` */
export async function importPrevious<Exports>(entry: string, commit = PREVIOUS): Promise<Exports> {
  const source = Buffer.from(await bundlePrevious(entry, commit)).toString('base64');
  return import(/* @vite-ignore */ `data:text/javascript;base64,${source}`);
}
