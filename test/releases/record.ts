import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { release, version } from '../../src/node/common/version.ts';
import { Workshop } from '../e2e/cluster.ts';
import { program } from '../support/node/program.ts';
import {
  ARCHIVES,
  BACKUP,
  buildPackage,
  ownReleases,
  run,
  runView,
  VIEWS,
  type View,
  withCluster,
} from './recording.ts';

/** `npm run record-release [DIRECTORY]`: keeps what this release stores, for its successors. */
const directory = resolve(process.argv[2] ?? join(ownReleases, version));
const unfinished = `${directory}.unfinished`;
const workshop = new Workshop();

async function record(archive: string, views: readonly View[]): Promise<void> {
  const parent = workshop.dataDir();
  await withCluster(workshop, { dataDir: join(parent, 'data'), views }, async (url) => {
    for (const view of views) await runView(ownReleases, view, 'fill', url);
    for (const view of views) {
      writeFileSync(join(unfinished, VIEWS[view]), await runView(ownReleases, view, 'dump', url));
    }
    if (!views.includes('store')) return;
    const file = join(parent, 'backup.db');
    await run(process.execPath, program, 'snapshot', 'save', file, '--endpoints', url);
    writeFileSync(join(unfinished, BACKUP), gzipSync(readFileSync(file)));
  });
  await run('tar', '-czf', join(unfinished, archive), '-C', parent, 'data');
}

if (existsSync(directory)) {
  console.error(`${directory} exists: raise the version, or name another directory`);
  process.exit(2);
}
try {
  mkdirSync(unfinished, { recursive: true });
  await buildPackage();
  for (const [archive, views] of Object.entries(ARCHIVES)) await record(archive, views);
  renameSync(unfinished, directory);
  console.log(`${directory} has the data of ${release()}`);
} finally {
  await workshop.clear();
  rmSync(unfinished, { recursive: true, force: true });
}
