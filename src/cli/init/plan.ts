import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, posix } from 'node:path';
import { applyEdits, modify } from 'jsonc-parser';
import { CONFIGURATIONS, TYPED_CONFIGURATION } from '../../node/common/wrangler_files.ts';
import { BYTE_ORDER_MARK } from '../../shared/wrangler/read_file.ts';
import { type Change, ManualEdit } from './change.ts';
import { exportMember, isPackageEntry, OWN_MAIN, SOURCE } from './main_module.ts';
import { DEFAULT_MEMBERS, withMembers } from './members.ts';
import { NO_TEST } from './next_steps.ts';
import { hasOwnTests } from './own_tests.ts';
import { isOperable, ROUTE_BY_HAND, withOwnerRoute } from './owner_route.ts';
import { fitTemplate, withStartSettings } from './start_settings.ts';
import { readTypedConfiguration } from './typed_config.ts';
import { configureWorker } from './wrangler_config.ts';

/** The main module of a new project. */
const MAIN = 'src/index.ts';

/** The first test of a Worker that has its own code. */
const FIRST_TEST = 'test/edgetcd.test.ts';

/** The test of that module, which would fail with any other. */
const WORKER_TEST = 'test/worker.test.ts';

/** The files of a new project, besides package.json and .gitignore. */
const FILES = [
  'tsconfig.json',
  'wrangler.toml',
  MAIN,
  'src/visits.ts',
  'test/visits.test.ts',
  WORKER_TEST,
  FIRST_TEST,
];

const OWN_TESTS =
  'your tests and their settings stay as they are: node_modules/edgetcd/docs/guide/testing.md shows how to test with a cluster';

/** The fields of a package.json that `npm install` has created. */
const FRESH: Manifest = { dependencies: {}, devDependencies: {} };

interface Manifest {
  readonly scripts?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

/** What `edgetcd init` does in a directory. */
export interface Plan {
  readonly changes: readonly Change[];
  /** What only the user can do. */
  readonly manual: readonly string[];
  /** What the user should know about the settings that the project has. */
  readonly notes: readonly string[];
  /** Whether the plan chooses the members. It keeps those that a project already has. */
  readonly setsMembers: boolean;
}

/**
 * Plans a new project, or what an existing one lacks: the members' class in its Worker, their
 * binding and migration, and the package.
 * @param template the directory with the files of a new project
 * @param spec the dependency by which the project gets edgetcd
 */
export function planProject(
  directory: string,
  template: string,
  spec: string,
  members = DEFAULT_MEMBERS,
): Plan {
  const configuration = configurationIn(directory);
  const isWorker = configuration !== undefined;
  const hasTests = hasOwnTests(directory, isWorker);
  const project = beginPlan(directory, template, spec, { isWorker, hasTests });
  const { changes, manual, attempt, read, fromTemplate } = project;
  const notes: string[] = [];
  if (configuration === undefined) {
    changes.push(...planFiles(project, members, hasTests));
    if (read(MAIN) !== null) attempt(() => [planMain(MAIN, exportMember(MAIN, read), project)]);
    return { changes, manual, notes: hasTests ? [OWN_TESTS] : [], setsMembers: true };
  }
  let setsMembers = false;
  attempt(() => {
    const text = read(configuration) ?? '';
    const { change, main, ...rest } = planConfiguration(directory, configuration, text, members);
    setsMembers = rest.setsMembers;
    manual.push(...rest.manual);
    notes.push(...rest.notes);
    attempt(() => [change]);
    const exported = exportMember(main, read);
    const own = configuration === TYPED_CONFIGURATION ? '' : `{ config: '${configuration}' }`;
    const test = fromTemplate(FIRST_TEST).replace("{ config: 'wrangler.toml' }", own);
    const routed = planMain(main, exported, project);
    if (exported !== null && hasTests) notes.push(OWN_TESTS);
    return [routed, ...(exported === null || hasTests ? [] : planFirstTest(read, test))];
  });
  return { changes, manual, notes, setsMembers };
}

/** The name of the file that configures the directory's Worker, if it has one. */
export function configurationIn(directory: string): string | undefined {
  return [...CONFIGURATIONS, TYPED_CONFIGURATION].find((path) => existsSync(join(directory, path)));
}

/** Plans what every project needs: the package in its package.json, and its .gitignore. */
export function beginPlan(
  directory: string,
  template: string,
  spec: string,
  tools: Tools,
): Project {
  const changes: Change[] = [];
  const manual: string[] = [];
  const inOwnForm = (change: Change) => inFormOf(textOf(join(directory, change.path)), change);
  const attempt: Project['attempt'] = (plan) => {
    try {
      changes.push(...plan().flatMap((change) => (change ? [inOwnForm(change)] : [])));
    } catch (error) {
      if (!(error instanceof ManualEdit)) throw error;
      manual.push(error.message);
    }
  };
  const read = (path: string) => textOf(join(directory, path))?.replace(MARK, '') ?? null;
  const fromTemplate = (path: string): string => readFileSync(join(template, path), 'utf8');
  const manifest = fromTemplate('package.json').replace('my-worker', nameOf(directory));
  attempt(() => [planManifest(read('package.json'), manifest, tools, spec)]);
  // The package has it under another name, because npm leaves out files named .gitignore.
  const ignored = existsSync(join(template, 'gitignore')) ? 'gitignore' : '.gitignore';
  attempt(() => [planIgnored(read('.gitignore'), fromTemplate(ignored))]);
  return { directory, changes, manual, attempt, read, fromTemplate };
}

function planConfiguration(directory: string, path: string, text: string, members: number) {
  return path === TYPED_CONFIGURATION
    ? { ...readTypedConfiguration(text, members), notes: [] }
    : withStartSettings(directory, [path, text], configureWorker(path, text, members));
}

/** The files of a new project that the directory lacks. */
function planFiles(
  { directory, read, fromTemplate }: Project,
  members: number,
  hasTests: boolean,
): Change[] {
  const isWanted = (path: string) =>
    hasTests ? !path.startsWith('test/') : path !== WORKER_TEST || read(MAIN) === null;
  return FILES.filter((path) => isWanted(path) && read(path) === null).map((path) => {
    const content = fromTemplate(path).replace('my-worker', nameOf(directory));
    if (path !== 'wrangler.toml') return { path, content, adds: null };
    return { path, content: fitTemplate(directory, withMembers(content, members)), adds: null };
  });
}

const MARK = new RegExp(`^${BYTE_ORDER_MARK}`);

function textOf(path: string): string | null {
  return existsSync(path) ? readFileSync(path, 'utf8') : null;
}

/** An existing file keeps its byte order mark and its line ends, also where lines are added. */
function inFormOf(old: string | null, change: Change): Change {
  if (old === null || change.adds === null) return change;
  const { content } = change;
  const lines = old.includes('\r\n') ? content.replace(/\r?\n/g, '\r\n') : content;
  return { ...change, content: (MARK.test(old) ? BYTE_ORDER_MARK : '') + lines };
}

/** A directory, and its plan so far. */
interface Project {
  readonly directory: string;
  readonly changes: Change[];
  readonly manual: string[];
  /** Adds the changes, or else the step that only the user can take. */
  readonly attempt: (plan: () => readonly (Change | null)[]) => void;
  readonly read: (path: string) => string | null;
  readonly fromTemplate: (path: string) => string;
}

/** Which tools of the template a project does not need. */
interface Tools {
  readonly isWorker: boolean;
  readonly hasTests: boolean;
}

/** Adds the owner's route to the change of the main module, or else to what the user must do. */
function planMain(main: string | null, exported: Change | null, project: Project): Change | null {
  const { directory, read, manual } = project;
  const path = exported?.path ?? posix.normalize(isPackageEntry(main) ? OWN_MAIN : (main ?? ''));
  const text = exported?.content ?? read(path) ?? '';
  // A Worker often has its routes in other files of its folder.
  const folder = join(directory, dirname(path));
  const isListed = dirname(path) !== '.' && existsSync(folder);
  const others = (isListed ? readdirSync(folder, { recursive: true, encoding: 'utf8' }) : [])
    .filter((name) => SOURCE.test(name) && !name.includes('node_modules'))
    .map((name) => read(join(dirname(path), name)) ?? '');
  if ([text, ...others].some(isOperable)) return exported;
  const content = withOwnerRoute(path, text);
  if (content === null) {
    manual.push(ROUTE_BY_HAND);
    return exported;
  }
  const route = "the owner's route, which is closed until you set its secret";
  return { path, content, adds: exported?.adds ? `${exported.adds}, ${route}` : route };
}

function planFirstTest(read: (path: string) => string | null, content: string): Change[] {
  const test = { path: FIRST_TEST, content, adds: null };
  if (['ts', 'mts', 'js', 'mjs'].every((end) => read(`vite.config.${end}`) === null)) return [test];
  const own =
    '// Tests run in Node, without the plugins that build the Worker.\nexport default {};\n';
  return [test, { path: 'vitest.config.ts', content: own, adds: null }];
}

/** Keeps the file with the secrets for local development out of git. */
function planIgnored(text: string | null, template: string): Change | null {
  const path = '.gitignore';
  if (text === null) return { path, content: template, adds: null };
  if (/^(\*\*)?\/?(\.dev\.vars\*?|\.dev\.?\*|\*\.vars)\s*$/m.test(text)) return null;
  return { path, content: `${text.trimEnd()}\n.dev.vars*\n`.trimStart(), adds: '.dev.vars' };
}

/** The name of a Worker: letters, digits and dashes. */
function nameOf(directory: string): string {
  const name = basename(directory)
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-');
  return name.replace(/^-|-$/g, '') || 'my-worker';
}

/**
 * Adds dependencies and scripts, and keeps everything that is there.
 * An existing Worker has its own tools, and needs at most a runner for its first test.
 */
function planManifest(
  text: string | null,
  template: string,
  { isWorker, hasTests }: Tools,
  spec: string,
): Change | null {
  const wanted = manifestIn(template);
  const minimal = `${JSON.stringify(wanted, ['name', 'private'], 2)}\n`;
  const before = text ?? (hasTests ? minimal : template.replace('file:../..', spec));
  const manifest = manifestIn(before);
  const installed = { ...manifest.dependencies, ...manifest.devDependencies };
  const missing = (
    section: keyof Manifest,
    entries: Readonly<Record<string, string>> = {},
    known: Readonly<Record<string, string>> = {},
  ) =>
    Object.entries(entries).flatMap(([key, value]) =>
      known[key] === undefined || known[key] === NO_TEST ? [[[section, key], value] as const] : [],
    );
  // A directory that only `npm install` has written to has no modules of another type.
  const isBare = Object.keys(manifest).every((name) => name === 'private' || name in FRESH);
  const added = [
    ...(isBare && !isWorker && !hasTests ? [[['type'], 'module'] as const] : []),
    ...missing('scripts', wanted.scripts, manifest.scripts).filter(
      ([[, name]]) => !isWorker && !(hasTests && name === 'test'),
    ),
    ...missing('dependencies', { edgetcd: spec }, installed),
    ...missing('devDependencies', wanted.devDependencies, installed).filter(([[, name]]) =>
      name === 'vitest' ? !hasTests : !isWorker,
    ),
  ];
  if (added.length === 0 && text !== null) return null;
  const formattingOptions = { insertSpaces: !/^\t/m.test(before), tabSize: 2 };
  const content = added.reduce(
    (json, [path, value]) =>
      applyEdits(json, modify(json, [...path], value, { formattingOptions })),
    before,
  );
  const adds = added.map(([path]) => path.join('.')).join(', ');
  return { path: 'package.json', content, adds: text === null ? null : adds };
}

/** @throws ManualEdit */
function manifestIn(text: string): Manifest {
  try {
    return JSON.parse(text) as Manifest;
  } catch {
    throw new ManualEdit('package.json is not valid JSON: correct it, and run the command again');
  }
}
