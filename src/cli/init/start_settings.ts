/** The settings of wrangler by which an isolate starts faster: see docs/guide/embedding.md. */
import { existsSync, lstatSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { applyEdits, modify } from 'jsonc-parser';
import { parseConfiguration } from '../../shared/wrangler/read_file.ts';
import type { Change } from './change.ts';
import { usesVite } from './next_steps.ts';

interface Configuration {
  readonly main?: string;
  readonly keep_names?: boolean;
  readonly no_bundle?: boolean;
  readonly find_additional_modules?: boolean;
  readonly base_dir?: string;
  readonly rules?: readonly { readonly type?: string }[];
  readonly env?: Readonly<Record<string, Configuration>>;
}

const RULE = { type: 'ESModule', globs: ['**/edgetcd-*.js'], fallthrough: true };
const PACKAGE = join('node_modules', 'edgetcd');
const OF_THE_TEMPLATE = /^(# Isolates start|(find_additional_modules|base_dir|rules) =) .*\n/gm;
/** The package's directory `dist`, at the start of a path. */
const IN_THE_PACKAGE = /^(.*\/)?node_modules\/edgetcd\/dist(?=\/|$)/;

const WITHOUT_NAMES =
  'keep_names = false lets the bundler rename the classes and functions of your Worker, and edgetcd ' +
  'does not need it. Removing it changes their names again, so first check that no stored data depends on them';

/** Whether the path in a wrangler file leads into the installed package. */
export const isInPackage = (path: string): boolean => IN_THE_PACKAGE.test(path);

/** The directory `dist` of the package that the project has installed; or null. */
export function installedDist(directory: string): string | null {
  const owner = placesOf(directory).find(has(PACKAGE));
  return owner === undefined ? null : distOf(directory, owner);
}

/** Fits the wrangler.toml of a new project to the place of its package. */
export function fitTemplate(directory: string, toml: string): string {
  const base = modulesDirectory(directory);
  if (base === null) return toml.replace(OF_THE_TEMPLATE, '');
  return toml.replace(/^base_dir = .*/m, `base_dir = ${JSON.stringify(base)}`);
}

/**
 * Adds the settings that an existing configuration lacks. Of those that it has, it changes only the
 * paths from which the package has moved away.
 * @param plan what else the file gets
 */
export function withStartSettings<Plan extends { readonly change: Change | null }>(
  directory: string,
  [path, text]: readonly [path: string, text: string],
  plan: Plan,
): Plan & { readonly notes: readonly string[] } {
  const { change } = plan;
  const start = change?.content ?? text;
  const before = parseConfiguration<Configuration>(path, start);
  const sections = [before, ...Object.values(before.env ?? {})];
  const notes = sections.some(({ keep_names }) => keep_names === false) ? [WITHOUT_NAMES] : [];
  const missing = sections
    .flatMap(({ base_dir = '', main = '' }) => [base_dir, main])
    .flatMap((named) => IN_THE_PACKAGE.exec(named)?.[0] ?? [])
    .filter((dist) => !existsSync(resolve(directory, dist)));
  const edit = missing.length > 0 ? followPackage(directory, start, missing) : null;
  if (missing.length > 0 && edit === null) {
    const way = isInPackage(before.main ?? '')
      ? 'and run this command again'
      : 'or else remove base_dir, find_additional_modules and the rule for edgetcd-*.js';
    notes.push(`${path} names ${missing[0]}, which does not exist: install the packages, ${way}`);
  }
  const { content, adds } = edit ?? addModules(directory, [path, start], before) ?? {};
  if (content === undefined) return { ...plan, notes };
  const all = [change?.adds, adds].filter(Boolean).join(', ');
  return { ...plan, change: { ...change, path, content, adds: all }, notes };
}

type Edit = { readonly content: string; readonly adds: string } | null;

/** Wrangler fails if one of its paths does not exist, as after npm has hoisted the package. */
function followPackage(directory: string, text: string, missing: readonly string[]): Edit {
  const dist = installedDist(directory);
  if (dist === null) return null;
  const paths = /(?<=(?:base_dir|main|directory)["']?\s*[=:]\s*["'])[^"']*/g;
  const content = text.replace(paths, (path) =>
    path.replace(IN_THE_PACKAGE, (old) => (missing.includes(old) ? dist : old)),
  );
  return content === text ? null : { content, adds: `the package's new place ${dist}` };
}

function addModules(
  directory: string,
  [path, text]: readonly [path: string, text: string],
  before: Configuration,
): Edit {
  // Vite ignores the settings, and keeps the modules apart by itself.
  if (usesVite(directory) || before.no_bundle) return null;
  // A rule of the app for scripts would upload the rest of the package too.
  const hasOwnModules =
    (before.find_additional_modules ?? before.base_dir) !== undefined ||
    before.rules?.some(({ type }) => type === 'ESModule' || type === 'CommonJS');
  const base = hasOwnModules ? null : modulesDirectory(directory);
  if (base === null) return null;
  const added = { find_additional_modules: true, base_dir: base };
  const extend = path.endsWith('.toml') ? extendToml : extendJson;
  const content = extend(text, added, before.rules ?? 'none');
  const expected = { ...before, ...added, rules: [RULE, ...(before.rules ?? [])] };
  const adds = 'find_additional_modules, base_dir, rules for a faster start';
  return reads(path, content, expected) ? { content, adds } : null;
}

/**
 * The `base_dir` of the Worker's modules. Null if wrangler would bundle them all the same, because
 * the package is a link, as with pnpm, or if a package manager may yet put it elsewhere.
 */
function modulesDirectory(directory: string): string | null {
  const places = placesOf(directory);
  const found = places.find(has(PACKAGE));
  const mayLink = ['pnpm-lock.yaml', 'yarn.lock'].some((name) => has(name)(directory));
  const isUnknown = mayLink || places.slice(1).some(has('package.json'));
  if (found === undefined ? isUnknown : lstatSync(join(found, PACKAGE)).isSymbolicLink())
    return null;
  return distOf(directory, found ?? directory);
}

/** The directory and those above it, in which Node looks for packages. */
function placesOf(directory: string): string[] {
  const above = dirname(directory);
  return above === directory ? [directory] : [directory, ...placesOf(above)];
}

const has = (name: string) => (place: string) => existsSync(join(place, name));

function distOf(directory: string, owner: string): string {
  return relative(directory, join(owner, PACKAGE, 'dist')).replaceAll('\\', '/');
}

/** The rules that the file has, in front of which ours goes. */
type Rules = readonly object[] | 'none';

function extendToml(text: string, added: object, rules: Rules): string {
  const pairs = (of: object) => Object.entries(of).map(([k, v]) => `${k} = ${JSON.stringify(v)}`);
  const inline = `{ ${pairs(RULE).join(', ')} }`;
  const lines = [...pairs(added), ...(rules === 'none' ? [`rules = [${inline}]`] : [])].join('\n');
  // A setting after the first table would belong to that table.
  const [head = ''] = text.split(/^\s*\[/m);
  const main = /^main\s*=.*\n/m.exec(head);
  const at = main === null ? 0 : main.index + main[0].length;
  const extended = `${text.slice(0, at)}${lines}\n${text.slice(at)}`;
  if (rules === 'none') return extended;
  return extended.replace(/^(?:\[\[rules\]\]|(rules\s*=\s*\[))/m, (found, list) =>
    list ? `${list}${inline}, ` : `[[rules]]\n${pairs(RULE).join('\n')}\n\n${found}`,
  );
}

function extendJson(text: string, added: object, rules: Rules): string {
  const formattingOptions = { insertSpaces: !/^\t/m.test(text), tabSize: 2 };
  const set = (json: string, path: (string | number)[], value: unknown) =>
    applyEdits(json, modify(json, path, value, { formattingOptions, isArrayInsertion: true }));
  const extended = Object.entries(added).reduce((json, [k, v]) => set(json, [k], v), text);
  return rules === 'none' ? set(extended, ['rules'], [RULE]) : set(extended, ['rules', 0], RULE);
}

/** A file of an unusual form stays as it is, and its Worker starts as one file. */
function reads(path: string, content: string, expected: object): boolean {
  const plain = (value: object): unknown => JSON.parse(JSON.stringify(value));
  try {
    return isDeepStrictEqual(plain(parseConfiguration(path, content)), plain(expected));
  } catch {
    return false;
  }
}
