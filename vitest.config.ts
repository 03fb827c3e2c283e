import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { defineConfig, type TestProjectInlineConfiguration as Project } from 'vitest/config';
import { BaseSequencer, parseCLI, type TestSpecification } from 'vitest/node';
import { ALL_CASES, QUICK } from './test/support/cases.ts';

const root = fileURLToPath(new URL('.', import.meta.url));
const { filter, options } = parseCLI(['vitest', ...process.argv.slice(2)], {
  allowUnknownOptions: true,
});

const IN_NODE =
  /^(src\/.*|test\/((integration|self_hosting|scenarios|sim|system)\/.*|doors\/complete|[^/]*))\.test\.ts$/;
/** The files in Node that are too slow for `npm test`. */
const INTEGRATION = [
  // Whole test clusters.
  /^(src\/(testing\/cluster|browse\/history|.*\/doctor_command)|test\/(integration\/.*|watch_places))\.test/,
  // The compiler, a build or a benchmark in another process.
  /^(src\/(client|testing)\/package|test\/((console_)?build|bench|worker_start))\.test/,
  // Real sockets and processes, which wait for real timeouts.
  /^src\/node\/(grpc|proxy|supervisor|tls|toolchain)/,
  // Random searches: these, and each file that has a sample of its cases.
  /^test\/(sim|scenarios\/membership)\//,
];
const HAS_SAMPLE = /\bcases\(/;
/** Self-hosting and the benchmarks, which need Linux or macOS, and tests with shell scripts. */
const NEEDS_POSIX =
  /^(src\/node\/(supervisor|tls|toolchain|common\/(bind|service))|src\/cli\/(local|run|find_command|http_fetch)|test\/(bench|self_hosting|system|doors))/;
/** restore_globals.ts undoes spies, stubs and fake timers, but it cannot undo these. */
const NEEDS_OWN_PROCESS = /vi\.(mock|doMock)\(|setFlagsFromString/;
/** These files take longest, or mostly wait, during which other files can use the CPU. */
const FIRST = [
  /\/(proxy_server|grpc_proxy|admission|member_process|client_suite|tidy|doors|sim_\w+)\.test\.ts$/,
  /\/integration\/(app_model|cost|full_database|overload|size|stalls|undo)\.test\.ts$/,
  /\/(workerd\/(client|usage)|e2e\/(doctor|move|self_hosting|hibernation|stalls))\.test\.ts$/,
];

const inNode = ['src', 'test']
  .flatMap((folder) =>
    readdirSync(root + folder, { recursive: true }).map((name) =>
      `${folder}/${name}`.replaceAll('\\', '/'),
    ),
  )
  .filter((path) => IN_NODE.test(path))
  .filter((path) => process.platform !== 'win32' || !NEEDS_POSIX.test(path));
const setupFiles = ['test/support/property_seed.ts', 'test/support/restore_globals.ts'];

const sourceOf = (path: string) => readFileSync(root + path, 'utf8');

function isIntegration(path: string): boolean {
  return INTEGRATION.some((name) => name.test(path)) || HAS_SAMPLE.test(sourceOf(path));
}

/** Most files share their imports, which take longer to load than their tests take to run. */
function nodeProjects(files: string[]): Project[] {
  const isolated = files.filter((path) => NEEDS_OWN_PROCESS.test(sourceOf(path)));
  // Some files mostly wait for leases and elections.
  const maxWorkers = availableParallelism() + 1;
  // The limit is for a test that hangs. The largest clusters compute for a minute on busy cores.
  const test = { setupFiles, testTimeout: 180_000, hookTimeout: 60_000, maxWorkers };
  return [
    { test: { ...test, isolate: false, include: files, exclude: isolated } },
    { test: { ...test, name: 'isolated', include: isolated } },
  ];
}

/** The mutants are projects of their own, so that the seeds run the unchanged source. */
async function simulatorProjects(): Promise<Project[]> {
  const { mutantsPlugin } = await import('./test/mutants/load.ts');
  const { NAMED_TESTS } = await import('./test/mutants/named_tests.ts');
  // `.ci/run` gives these tests only the CPU that others leave.
  const test = { setupFiles, testTimeout: 3_600_000, hookTimeout: 600_000, maxWorkers: 2 };
  const named = {
    name: 'named tests',
    include: NAMED_TESTS.map(({ file }) => file),
    setupFiles: [...setupFiles, 'test/mutants/must_fail.ts'],
  };
  return [
    {
      test: {
        ...test,
        name: 'seeds',
        include: ['test/sim/sim.*.test.ts'],
        env: { ALL_SEEDS: 'yes' },
      },
    },
    { plugins: [mutantsPlugin], test: { ...test, name: 'mutants', include: filesIn('mutants') } },
    { plugins: [mutantsPlugin], test: { ...test, ...named } },
  ];
}

function filesIn(folder: string): string[] {
  return [`test/${folder}/**/*.test.ts`];
}

/** Tests that start real processes. e2e/cluster.ts has ports for three workers. */
function processes(include: string[], maxWorkers: number, testS: number, hookS: number): Project[] {
  const globalSetup = 'test/support/node/build_program.ts';
  const limits = { testTimeout: testS * 1_000, hookTimeout: hookS * 1_000 };
  return [{ test: { include, maxWorkers, globalSetup, ...limits } }];
}

/** The suites, which `npm run test:SUITE` runs. docs/internals/development.md describes them. */
const SUITES: Record<string, () => Project[] | Promise<Project[]>> = {
  // `npm test -- FILE` also finds the files of the next suite.
  unit: () =>
    nodeProjects(inNode.filter((path) => ALL_CASES || filter.length || !isIntegration(path))),
  integration: () => nodeProjects(inNode.filter(isIntegration)),
  sim: simulatorProjects,
  workerd: async () => (await import('./test/workerd/projects.ts')).workerdProjects(),
  // They mostly wait, so there may be more of them than cores.
  e2e: () => processes([...filesIn('e2e'), 'test/doors/doors.test.ts'], 3, 120, 30),
  'held-clock': () => processes(filesIn('held_clock'), 1, 80, 80),
  upgrade: () => processes(filesIn('upgrade'), 1, 180, 60),
  releases: () => processes(filesIn('releases'), 1, 240, 240),
  console: () => processes(filesIn('console'), 2, 90, 90),
  package: () => processes(filesIn('package'), 1, 360, 480),
  manual: () => processes(filesIn('manual'), 1, 60, 120),
};

/** The projects of a suite have its name as a prefix, and no other suite runs beside them. */
async function projectsOf(suite: string, groupOrder: number): Promise<Project[]> {
  // Some suites take seconds to prepare, so a run loads only those that it names. Without a name,
  // as in an editor, it has the tests of `npm test`.
  const named = [options.project ?? 'unit'].flat().map((name) => name.split(/[:*]/)[0]);
  if (!named.includes(suite)) return [];
  return ((await SUITES[suite]?.()) ?? []).map(({ test, ...project }) => ({
    ...project,
    extends: false,
    test: {
      ...test,
      root,
      name: test?.name === undefined ? suite : `${suite}:${test.name}`,
      setupFiles: ['test/support/fail_on_errors.ts', ...[test?.setupFiles ?? []].flat()],
      // Vitest does not pass `--exclude` on to projects that have a list of their own.
      exclude: [test?.exclude ?? [], options.exclude ?? []].flat(),
      tags: [{ name: 'nightly', ...(QUICK && { skip: true }) }],
      sequence: { groupOrder },
    },
  }));
}

class LongestFirst extends BaseSequencer {
  override async sort(specifications: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ project, moduleId }: TestSpecification) =>
      (project.config.isolate ? 0 : 2) + (FIRST.some((name) => name.test(moduleId)) ? 0 : 1);
    return (await super.sort(specifications)).sort((a, b) => rank(a) - rank(b));
  }
}

const suites = await Promise.all(Object.keys(SUITES).map((suite, i) => projectsOf(suite, i + 1)));

export default defineConfig({
  root,
  test: {
    // Errors fail a test by themselves: see support/error_logs.ts.
    silent: 'passed-only',
    sequence: { sequencer: LongestFirst },
    projects: suites.flat(),
  },
});
