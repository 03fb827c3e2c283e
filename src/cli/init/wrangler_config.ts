import { isDeepStrictEqual } from 'node:util';
import { applyEdits, modify } from 'jsonc-parser';
import { OWNER_PATTERN } from '../../shared/api/owner_route.ts';
import { RPC_DATE, SIGNAL_DATE, SIGNAL_FLAG } from '../../shared/config/compatibility.ts';
import { parseConfiguration } from '../../shared/wrangler/read_file.ts';
import { type Change, ManualEdit } from './change.ts';
import { isBuilt, isPackageEntry, OWN_MAIN } from './main_module.ts';
import { variablesFor } from './members.ts';

/** The part of a Worker's configuration that the members of the cluster need. */
interface Configuration {
  main?: string;
  readonly pages_build_output_dir?: string;
  durable_objects?: { bindings?: Binding[] };
  migrations?: Migration[];
  exports?: Record<string, { readonly type?: string }>;
  vars?: Record<string, unknown>;
  readonly assets?: { run_worker_first?: boolean | string[] };
  readonly observability?: {
    readonly enabled?: boolean;
    readonly logs?: { readonly enabled?: boolean; readonly invocation_logs?: boolean };
  };
  readonly compatibility_date?: string;
  readonly compatibility_flags?: readonly string[];
  readonly previews?: Configuration;
  readonly env?: Readonly<Record<string, Configuration>>;
}

interface Binding {
  readonly name: string;
  readonly class_name: string;
}

interface Migration {
  readonly tag: string;
  readonly new_sqlite_classes?: readonly string[];
}

export const BINDING: Binding = { name: 'MEMBER', class_name: 'EtcdMember' };
const MIGRATION = { tag: 'edgetcd', new_sqlite_classes: ['EtcdMember'] };
/** Instead of the migration: a Worker declares all its classes in one of the two ways. */
export const DECLARATION = { type: 'durable-object', storage: 'sqlite' };
const QUOTA_COMMENT =
  'Fits the Free plan. On the paid one, raise it when `edgetcd doctor` finds the store nearly full.';

const ROUTE = `"${OWNER_PATTERN}" in assets.run_worker_first`;

/** What the user adds to a configuration that this program cannot change. */
function byHand(configuration: Configuration, members: number): string {
  const json = JSON.stringify;
  const made = declaresClasses(configuration)
    ? `the export ${json({ EtcdMember: DECLARATION })}`
    : `the migration ${json(MIGRATION)}`;
  return `the binding ${json(BINDING)}, ${made} and the variables ${json(variablesFor(members))}`;
}

function declaresClasses({ exports = {} }: Configuration): boolean {
  return Object.values(exports).some(({ type }) => type === DECLARATION.type);
}

/** What a configuration lacks. */
interface Missing {
  /** The main module in a package, which the project must replace with its own. */
  readonly packageEntry: string | null;
  readonly binding: boolean;
  readonly migration: boolean;
  readonly declaration: boolean;
  /** The owner's route among the paths that the static assets leave to the Worker. */
  readonly route: boolean;
  readonly variables: readonly [name: string, value: string][];
}

/**
 * Adds the members to the configuration of an existing Worker.
 * @returns the change, if one is needed, the path of the Worker's main module, and what only the
 *   user can do
 * @throws ManualEdit
 */
export function configureWorker(
  path: string,
  text: string,
  members: number,
): {
  readonly change: Change | null;
  readonly setsMembers: boolean;
  readonly main: string | null;
  readonly manual: string[];
} {
  const isToml = path.endsWith('.toml');
  const read = (from: string): Configuration => readConfiguration(path, from);
  const before = read(text);
  const main = before.main ?? null;
  if (before.pages_build_output_dir !== undefined || (main !== null && isBuilt(main))) {
    throw new ManualEdit(
      'a build writes this Worker, so it cannot export the members: run edgetcd as a Worker of its ' +
        'own, as node_modules/edgetcd/docs/guide/frameworks.md describes',
    );
  }
  const manual = manualSteps(path, before, members);
  const missing = missingIn(path, before, members);
  const setsMembers = missing.variables.some(([name]) => name === 'ETCD_INITIAL_CLUSTER');
  const adds = [
    ...(missing.packageEntry ? [`the main module ${OWN_MAIN}`] : []),
    ...(missing.binding ? ['the binding MEMBER'] : []),
    ...(missing.migration ? [`the migration ${MIGRATION.tag}`] : []),
    ...(missing.declaration ? ['the export EtcdMember'] : []),
    ...missing.variables.map(([name]) => `the variable ${name}`),
    ...(missing.route ? [ROUTE] : []),
  ].join(', ');
  if (adds === '') return { change: null, setsMembers, main, manual };
  const { packageEntry } = missing;
  const start = packageEntry === null ? text : text.replace(packageEntry, OWN_MAIN);
  const extension = isToml ? extendToml(start, missing) : extendJson(start, before, missing);
  const content = explainQuota(path, text, extension);
  if (!isDeepStrictEqual(plain(safely(read, content)), plain(extended(before, missing)))) {
    throw new ManualEdit(
      `${path} has another form than usual: add ${missing.route ? `${ROUTE}, ` : ''}${byHand(before, members)}, and export EtcdMember from the Worker`,
    );
  }
  return { change: { path, content, adds, tips: tipsFor(before) }, setsMembers, main, manual };
}

/** A file named .json gets no comment, because other programs may read it. */
function explainQuota(path: string, before: string, text: string): string {
  const line = /^([ \t]*)"?ETCD_QUOTA_BACKEND_BYTES\b/m;
  if (path.endsWith('.json') || line.test(before)) return text;
  return text.replace(line, `$1${path.endsWith('.toml') ? '#' : '//'} ${QUOTA_COMMENT}\n$&`);
}

function tipsFor(configuration: Configuration): string[] {
  const { observability, compatibility_flags: flags = [] } = configuration;
  const { enabled = observability?.enabled, invocation_logs } = observability?.logs ?? {};
  const logs =
    'set observability.logs.invocation_logs to false, or the platform logs and bills each message ' +
    'between the members';
  const signal =
    'add request_signal_passthrough to compatibility_flags, so that a member learns at once that ' +
    'the client of a stream has hung up';
  return [
    ...(enabled && invocation_logs !== false ? [logs] : []),
    ...(flags.includes('request_signal_passthrough') ? [] : [signal]),
  ];
}

/** The path of the Worker's main module, as the configuration has it. @throws ManualEdit */
export function mainModule(path: string, text: string): string | null {
  return readConfiguration(path, text).main ?? null;
}

/** @throws ManualEdit */
function readConfiguration(path: string, text: string): Configuration {
  try {
    return parseConfiguration(path, text);
  } catch (error) {
    throw new ManualEdit(`${path} cannot be read (${String(error)})`);
  }
}

function manualSteps(path: string, configuration: Configuration, members: number): string[] {
  const { compatibility_date: date, compatibility_flags: flags = [], env = {} } = configuration;
  const sections = Object.entries(env).map(([name, each]) => [`env.${name}`, each] as const);
  const { previews } = configuration;
  const steps = [...sections, ...(previews ? [['previews', previews] as const] : [])].flatMap(
    ([name, { durable_objects }]) =>
      durable_objects?.bindings?.some((binding) => binding.name === BINDING.name)
        ? []
        : [
            `add to ${name} in ${path}, which inherits none of them: ${byHand(configuration, members)}`,
          ],
  );
  for (const [name, section] of sections) {
    if (hidesOwnerRoute(section)) steps.push(`add to ${name} in ${path}: ${ROUTE}`);
  }
  if (date === undefined || date >= SIGNAL_DATE) return steps;
  const raise = `raise compatibility_date in ${path} to ${SIGNAL_DATE} or later`;
  if (date < RPC_DATE) steps.push(raise);
  else if (!flags.includes(SIGNAL_FLAG)) steps.push(`${raise}, or add the flag ${SIGNAL_FLAG}`);
  return steps;
}

/**
 * The platform gives a path outside of `run_worker_first` to a single-page app. Without that list
 * the Worker gets all requests but those of a navigating browser.
 */
function hidesOwnerRoute({ assets }: Configuration): boolean {
  const paths = assets?.run_worker_first;
  const covers = (path: string) =>
    path.endsWith('*') && OWNER_PATTERN.startsWith(path.slice(0, -1));
  return Array.isArray(paths) && !paths.some(covers);
}

function missingIn(path: string, configuration: Configuration, members: number): Missing {
  const { main = null, durable_objects, migrations, exports, vars } = configuration;
  const bound = durable_objects?.bindings?.find(({ name }) => name === BINDING.name);
  if (bound !== undefined && bound.class_name !== BINDING.class_name) {
    throw new ManualEdit(
      `${path} binds MEMBER to the class ${bound.class_name}: rename that binding, because the ` +
        'members of the cluster need the name',
    );
  }
  const isMigrated = migrations?.some((each) => each.new_sqlite_classes?.includes('EtcdMember'));
  return {
    packageEntry: isPackageEntry(main) ? main : null,
    binding: bound === undefined,
    migration: !declaresClasses(configuration) && isMigrated !== true,
    declaration: declaresClasses(configuration) && exports?.['EtcdMember'] === undefined,
    route: hidesOwnerRoute(configuration),
    // A Worker that has the binding may have a cluster already, whose members no variable changes.
    variables: Object.entries(variablesFor(members)).filter(
      ([name]) => !bound && vars?.[name] === undefined,
    ),
  };
}

/** The configuration as it should be read after the change. */
function extended(before: Configuration, missing: Missing) {
  const { packageEntry, binding, migration, declaration, variables } = missing;
  const after = structuredClone(before);
  if (packageEntry !== null) after.main = OWN_MAIN;
  if (binding) {
    after.durable_objects ??= {};
    after.durable_objects.bindings = [...(after.durable_objects.bindings ?? []), BINDING];
  }
  if (migration) after.migrations = [...(after.migrations ?? []), MIGRATION];
  if (declaration) after.exports = { ...after.exports, EtcdMember: DECLARATION };
  const paths = after.assets?.run_worker_first;
  if (missing.route && Array.isArray(paths)) paths.unshift(OWNER_PATTERN);
  if (variables.length > 0) after.vars = { ...after.vars, ...Object.fromEntries(variables) };
  return after;
}

/** Adds tables at the end. TOML allows that unless the file has the same tables in another form. */
function extendToml(original: string, missing: Missing): string {
  const { binding, migration, declaration, variables, route } = missing;
  const paths = /^[^#\n]*\brun_worker_first\s*=\s*\[/m;
  const text = route ? original.replace(paths, `$&"${OWNER_PATTERN}", `) : original;
  const linesOf = (entries: object): string =>
    Object.entries(entries)
      .map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`)
      .join('');
  const added = linesOf(Object.fromEntries(variables));
  const heading = /^\[vars\][^\n]*\n/m;
  const hasVars = heading.test(text);
  const start = hasVars ? text.replace(heading, (found) => found + added) : text;
  return [
    `${start.trimEnd()}\n`,
    ...(binding ? [`[[durable_objects.bindings]]\n${linesOf(BINDING)}`] : []),
    ...(migration ? [`[[migrations]]\n${linesOf(MIGRATION)}`] : []),
    ...(declaration ? [`[exports.EtcdMember]\n${linesOf(DECLARATION)}`] : []),
    ...(hasVars || added === '' ? [] : [`[vars]\n${added}`]),
  ].join('\n');
}

function extendJson(text: string, before: Configuration, missing: Missing): string {
  const bindings = before.durable_objects?.bindings;
  const append = (path: string[], list: readonly unknown[] | undefined, item: object): Edit =>
    list === undefined ? [path, [item]] : [[...path, list.length], item];
  const edits: Edit[] = [
    ...(missing.binding ? [append(['durable_objects', 'bindings'], bindings, BINDING)] : []),
    ...(missing.migration ? [append(['migrations'], before.migrations, MIGRATION)] : []),
    ...(missing.declaration ? [[['exports', 'EtcdMember'], DECLARATION] as Edit] : []),
    ...missing.variables.map(([name, value]): Edit => [['vars', name], value]),
    ...(missing.route ? [[['assets', 'run_worker_first', 0], OWNER_PATTERN] as Edit] : []),
  ];
  const formattingOptions = { insertSpaces: !/^\t/m.test(text), tabSize: 2 };
  return edits.reduce((json, [path, value]) => {
    const isArrayInsertion = typeof path.at(-1) === 'number';
    return applyEdits(json, modify(json, path, value, { formattingOptions, isArrayInsertion }));
  }, text);
}

/** A value for a place in the JSON text. A number at the end of the path inserts it into a list. */
type Edit = [path: (string | number)[], value: unknown];

/** Without the prototypes and order that differ between parsers. */
function plain(value: unknown): unknown {
  return value === null ? null : JSON.parse(JSON.stringify(value));
}

function safely(read: (text: string) => Configuration, text: string): Configuration | null {
  try {
    return read(text);
  } catch {
    return null;
  }
}
