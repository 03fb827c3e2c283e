import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, parseCLI, type TestSpecification } from 'vitest/node';
import { ALL_CASES } from './support/cases.ts';

const root = new URL('..', import.meta.url).pathname;
const setupFiles = ['test/support/property_seed.ts', 'test/support/restore_globals.ts'];
export const shared = { root, testTimeout: 60_000, setupFiles };

const IN_NODE =
  /^(src\/.*|test\/((integration|self_hosting|scenarios|sim|system)\/.*|doors\/complete|[^/]*))\.test\.ts$/;
/** These files run the compiler or a build in another process, and check what is published. */
const BUILDS = /^(src\/(client|testing)\/package|test\/(console_)?build)\.test\.ts$/;
/** These files run whole clusters for hours of their clock, and take ten seconds each. */
const LONG =
  /\/(testing\/cluster|integration\/(deadlines|full_store|lease_checkpoints|move|named_clusters|replicas))\./;
/** restore_globals.ts undoes spies, stubs and fake timers, but it cannot undo these. */
const NEEDS_OWN_PROCESS = /vi\.(mock|doMock)\(|setFlagsFromString/;
/** These files mostly wait for real timers, during which other files can use the CPU. */
const WAITS = /\/(proxy_server|grpc_proxy|admission|member_process|client_suite)\.test\.ts$/;

const runsAll = ALL_CASES || parseCLI(['vitest', ...process.argv.slice(2)]).filter.length > 0;
const files = ['src', 'test']
  .flatMap((folder) =>
    readdirSync(root + folder, { recursive: true }).map((name) => `${folder}/${name}`),
  )
  .filter((path) => IN_NODE.test(path) && (runsAll || !(BUILDS.test(path) || LONG.test(path))));
const isolated = files.filter((path) => NEEDS_OWN_PROCESS.test(readFileSync(root + path, 'utf8')));

/** Starts the files that wait before the others of their project. */
class WaitingFirst extends BaseSequencer {
  override async sort(specifications: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ project, moduleId }: TestSpecification) =>
      project.config.isolate ? 0 : WAITS.test(moduleId) ? 1 : 2;
    return (await super.sort(specifications)).sort((a, b) => rank(a) - rank(b));
  }
}

/**
 * The quick tests that run in plain Node: unit, property and scenario tests, a few seeds of the
 * simulator, and the project's own rules. Most files share their imports, which take longer to load
 * than their tests take to run. The builds and the long files run with `ALL_CASES`, or when the
 * command names them.
 */
export default defineConfig({
  root,
  test: {
    // Some files mostly wait for leases and elections.
    maxWorkers: availableParallelism() + 1,
    sequence: { sequencer: WaitingFirst },
    projects: [
      { test: { ...shared, name: 'shared', isolate: false, include: files, exclude: isolated } },
      { test: { ...shared, name: 'isolated', include: isolated } },
    ],
  },
});
