import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { must } from '../../src/shared/lib/assert.ts';
import { freeFirstPort, type Workshop } from '../e2e/cluster.ts';

export const root = fileURLToPath(new URL('../..', import.meta.url));
export const ownReleases = join(root, 'test', 'releases');

/** A script of that name fills a cluster and dumps it. The file has the dump of a release. */
export const VIEWS = {
  store: 'expected.json',
  more: 'more.json',
  apps: 'apps.json',
  records: 'records.json',
  tags: 'tags.json',
} as const;
export type View = keyof typeof VIEWS;

/** The views of each archived data directory. */
export const ARCHIVES: Record<string, View[]> = {
  'data.tgz': ['store', 'more'],
  'apps.tgz': ['apps'],
  'records.tgz': ['records'],
  'tags.tgz': ['tags'],
};

/** The backup of the cluster in data.tgz, without its named clusters. */
export const BACKUP = 'backup.db.gz';

/** Runs a program in the checkout. @returns its output */
export async function run(file: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(file, args, { cwd: root })).stdout;
}

/** apps.mjs, records.mjs and tags.mjs import the package as an app does. */
export const buildPackage = () => run(process.execPath, 'src/build/build.mjs');

export function runView(scripts: string, view: View, mode: 'fill' | 'dump', url: string) {
  return run(process.execPath, join(scripts, `${view}.mjs`), mode, url);
}

/** Runs a cluster in this directory while `use` works with its first endpoint. */
export async function withCluster(
  workshop: Workshop,
  { dataDir, size = 3, views }: { dataDir: string; size?: number; views: readonly View[] },
  use: (url: string) => Promise<void>,
): Promise<void> {
  // Apps use the newest features. The other views are dumped while a rollback is still possible.
  const delay = views.includes('store') ? {} : { EDGETCD_FEATURE_DELAY: '0' };
  const env = { EDGETCD_CLUSTERS: 'open', ...delay };
  const cluster = await workshop.launch({ dataDir, size, port: await freeFirstPort(), env });
  await use(must(cluster.endpoints[0], 'a cluster has a member'));
  await cluster.stop();
}
