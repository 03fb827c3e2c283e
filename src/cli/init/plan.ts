import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, posix } from 'node:path';
import { applyEdits, modify } from 'jsonc-parser';
import { CONFIGURATIONS, TYPED_CONFIGURATION } from '../../node/common/wrangler_files.ts';
import { BYTE_ORDER_MARK } from '../../shared/wrangler/read_file.ts';
import { type Change, ManualEdit } from './change.ts';
import { exportMember, isPackageEntry, OWN_MAIN, SOURCE } from './main_module.ts';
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

/** The development dependencies of that test. The project of a Worker has all others. */
const FOR_A_WORKER: readonly string[] = ['vitest'];

/** What `npm init` writes as the script `test`. */
const NO_TEST = 'echo "Error: no test specified" && exit 1';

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
}

/**
 * Plans a new project, or what an existing one lacks: the members' class in its Worker, their
 * binding and migration, and the package.
 * @param template the directory with the files of a new project
 * @param spec the dependency by which the project gets edgetcd
 */
export function planProject(directory: string, template: string, spec: string): Plan {
  const changes: Change[] = [];
  const manual: string[] = [];
  const notes: string[] = [];
  const attempt = (plan: () => readonly (Change | null)[]): void => {
    try {
      changes.push(...plan().flatMap((change) => (change ? [inOwnForm(change)] : [])));
    } catch (error) {
      if (!(error instanceof ManualEdit)) throw error;
      manual.push(error.message);
    }
  };
  const read = (path: string) => textOf(join(directory, path))?.replace(MARK, '') ?? null;
  const inOwnForm = (change: Change) => inFormOf(textOf(join(directory, change.path)), change);
  const project = { directory, read, manual };
  const fromTemplate = (path: string): string => readFileSync(join(template, path), 'utf8');

  const configuration = [...CONFIGURATIONS, TYPED_CONFIGURATION].find(
    (path) => read(path) !== null,
  );
  const manifest = fromTemplate('package.json').replace('my-worker', nameOf(directory));
  const only = configuration === undefined ? null : FOR_A_WORKER;
  attempt(() => [planManifest(read('package.json'), manifest, only, spec)]);
  // The package has it under another name, because npm leaves out files named .gitignore.
  const ignored = existsSync(join(template, 'gitignore')) ? 'gitignore' : '.gitignore';
  attempt(() => [planIgnored(read('.gitignore'), fromTemplate(ignored))]);
  if (configuration === undefined) {
    const own = read(MAIN);
    for (const path of FILES.filter((each) => own === null || each !== WORKER_TEST)) {
      const named = fromTemplate(path).replace('my-worker', nameOf(directory));
      const content = path === 'wrangler.toml' ? fitTemplate(directory, named) : named;
      if (read(path) === null) changes.push({ path, content, adds: null });
    }
    if (own !== null) attempt(() => [planMain(MAIN, exportMember(MAIN, read), project)]);
    return { changes, manual, notes };
  }
  attempt(() => {
    const text = read(configuration) ?? '';
    const { change, main, ...rest } =
      configuration === TYPED_CONFIGURATION
        ? { ...readTypedConfiguration(text), notes: [] }
        : withStartSettings(directory, [configuration, text], configureWorker(configuration, text));
    manual.push(...rest.manual);
    notes.push(...rest.notes);
    if (change !== null) changes.push(inOwnForm(change));
    const exported = exportMember(main, read);
    const own = configuration === TYPED_CONFIGURATION ? '' : `{ config: '${configuration}' }`;
    const test = fromTemplate(FIRST_TEST).replace("{ config: 'wrangler.toml' }", own);
    const routed = planMain(main, exported, project);
    return [routed, ...(exported === null ? [] : planFirstTest(read, test))];
  });
  return { changes, manual, notes };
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

interface Project {
  readonly directory: string;
  readonly read: (path: string) => string | null;
  readonly manual: string[];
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
  if (read(FIRST_TEST) !== null) return [];
  const test = { path: FIRST_TEST, content, adds: null };
  const has = (name: string) =>
    ['ts', 'mts', 'js', 'mjs'].some((end) => read(`${name}.config.${end}`) !== null);
  if (has('vitest') || !has('vite')) return [test];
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
 * @param only the development dependencies to add; null adds all, and the scripts
 */
function planManifest(
  text: string | null,
  template: string,
  only: readonly string[] | null,
  spec: string,
): Change | null {
  const before = text ?? template.replace('file:../..', spec);
  const manifest = manifestIn(before);
  const wanted = manifestIn(template);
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
    ...(isBare && only === null ? [[['type'], 'module'] as const] : []),
    ...(only === null ? missing('scripts', wanted.scripts, manifest.scripts) : []),
    ...missing('dependencies', { edgetcd: spec }, installed),
    ...missing('devDependencies', wanted.devDependencies, installed).filter(
      ([[, name]]) => only === null || only.includes(name),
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
