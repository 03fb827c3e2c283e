import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Workshop } from '../e2e/cluster.ts';
import { program } from '../support/node/program.ts';
import {
  ARCHIVES,
  BACKUP,
  buildPackage,
  ownReleases,
  root,
  run,
  runView,
  VIEWS,
  withCluster,
} from './recording.ts';

/** Opens the data and the backups of earlier releases, and compares what clients see. */

const workshop = new Workshop();
afterEach(() => workshop.clear());

function releasesIn(scripts: string) {
  return (existsSync(scripts) ? readdirSync(scripts, { withFileTypes: true }) : [])
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => ({ name, scripts, directory: join(scripts, name) }));
}

const own = releasesIn(ownReleases);
/** A maintainer may keep further releases beside the checkout, with scripts of their own. */
const further = releasesIn(join(root, '..', 'shared', 'compat')).filter(({ name }) =>
  own.every((release) => release.name !== name),
);

beforeAll(async () => {
  // `.ci/run` has just built it.
  if (process.env['PACKAGE_TARBALL'] === undefined) await buildPackage();
});

describe.each([...own, ...further])('the release $name', ({ scripts, directory }) => {
  const has = (file: string) => existsSync(join(directory, file));
  const read = (file: string) => readFileSync(join(directory, file));
  // The first releases have no named clusters, adapters or records.
  const archives = Object.entries(ARCHIVES).filter(([file]) => file === 'data.tgz' || has(file));

  it.for(archives)('has the same content in %s', async ([archive, all]) => {
    const views = all.filter((view, i) => i === 0 || has(VIEWS[view]));
    const dataDir = workshop.dataDir();
    await run('tar', '-xzf', join(directory, archive), '-C', dataDir, '--strip-components=1');
    await withCluster(workshop, { dataDir, views }, async (url) => {
      for (const view of views) {
        expect(await runView(scripts, view, 'dump', url)).toBe(read(VIEWS[view]).toString());
      }
    });
  });

  it('has the same content in its backup, apart from the ids of a new cluster', async () => {
    const parent = workshop.dataDir();
    const [file, dataDir] = [join(parent, 'backup.db'), join(parent, 'data')];
    writeFileSync(file, gunzipSync(read(BACKUP)));
    const flags = ['--snapshot', file, '--data-dir', dataDir, '--size', '1'];
    await run(process.execPath, program, 'restore', ...flags);
    const withoutIds = (dump: string) => ({ ...JSON.parse(dump), clusterId: '', members: [] });
    await withCluster(workshop, { dataDir, size: 1, views: ['store'] }, async (url) => {
      const shown = await runView(scripts, 'store', 'dump', url);
      expect(withoutIds(shown)).toEqual(withoutIds(read(VIEWS.store).toString()));
    });
  });
});
