import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';

const root = new URL('..', import.meta.url).pathname;
export const shared = { root, testTimeout: 60_000, setupFiles: ['test/property_seed.ts'] };

const IN_NODE =
  /^(src\/.*|test\/((self_hosting|scenarios|sim|system)\/.*|doors\/complete|[^/]*))\.test\.ts$/;
/** A file that changes modules, globals or the runtime must not pass the change on to the next. */
const CHANGES_GLOBALS =
  /vi\.(mock|doMock|stub|useFake|spyOn)|globalThis|process\.(env|on)|setFlagsFromString/;

const files = ['src', 'test']
  .flatMap((folder) =>
    readdirSync(root + folder, { recursive: true }).map((name) => `${folder}/${name}`),
  )
  .filter((path) => IN_NODE.test(path));
const isolated = files.filter((path) => CHANGES_GLOBALS.test(readFileSync(root + path, 'utf8')));

/**
 * The quick tests that run in plain Node: unit, property and scenario tests, a few seeds of the
 * simulator, and the project's own rules. Most files share their imports, which take longer to load
 * than their tests take to run.
 */
export default defineConfig({
  root,
  test: {
    // Some files mostly wait for leases and elections.
    maxWorkers: availableParallelism() + 1,
    projects: [
      { test: { ...shared, name: 'shared', isolate: false, include: files, exclude: isolated } },
      { test: { ...shared, name: 'isolated', include: isolated } },
    ],
  },
});
