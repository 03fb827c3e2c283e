/** The settings of wrangler by which an isolate starts faster: see docs/guide/embedding.md. */
import { existsSync, lstatSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { applyEdits, modify } from 'jsonc-parser';
import { parseConfiguration } from '../../shared/wrangler/read_file.ts';
import type { Change } from './change.ts';
import { usesVite } from './next_steps.ts';

interface Configuration {
  readonly keep_names?: boolean;
  readonly no_bundle?: boolean;
  readonly find_additional_modules?: boolean;
  readonly base_dir?: string;
  readonly rules?: readonly { readonly type?: string }[];
}

const RULE = { type: 'ESModule', globs: ['**/edgetcd-*.js'], fallthrough: true };
const PACKAGE = join('node_modules', 'edgetcd');
const OF_THE_TEMPLATE = /^(find_additional_modules|base_dir|rules) = .*\n/gm;

/** Fits the wrangler.toml of a new project to the place of its package. */
export function fitTemplate(directory: string, toml: string): string {
  const base = modulesDirectory(directory);
  if (base === null) return toml.replace(OF_THE_TEMPLATE, '').replace(/, and compile .*/, '.');
  return toml.replace(/^base_dir = .*/m, `base_dir = ${JSON.stringify(base)}`);
}

/**
 * Adds the settings that an existing configuration lacks, and never changes one that it has.
 * @param plan what else the file gets
 */
export function withStartSettings<Plan extends { readonly change: Change | null }>(
  directory: string,
  [path, text]: readonly [path: string, text: string],
  plan: Plan,
): Plan {
  const { change } = plan;
  const start = change?.content ?? text;
  const before = parseConfiguration<Configuration>(path, start);
  // Vite ignores them, and keeps the modules apart by itself.
  if (usesVite(directory) || before.no_bundle) return plan;
  // A rule of the app for scripts would upload the rest of the package too.
  const hasOwnModules =
    (before.find_additional_modules ?? before.base_dir) !== undefined ||
    before.rules?.some(({ type }) => type === 'ESModule' || type === 'CommonJS');
  const base = hasOwnModules ? null : modulesDirectory(directory);
  const added = {
    ...(before.keep_names === undefined && { keep_names: false }),
    ...(base !== null && { find_additional_modules: true, base_dir: base }),
  };
  const rules = base === null ? {} : { rules: [RULE, ...(before.rules ?? [])] };
  const names = Object.keys({ ...added, ...rules });
  if (names.length === 0) return plan;
  const extend = path.endsWith('.toml') ? extendToml : extendJson;
  const content = extend(start, added, base === null ? null : (before.rules ?? 'none'));
  if (!reads(path, content, { ...before, ...added, ...rules })) return plan;
  const adds = `${names.join(', ')} for a faster start`;
  const all = change?.adds ? `${change.adds}, ${adds}` : adds;
  return { ...plan, change: { ...change, path, content, adds: all } };
}

/**
 * The `base_dir` of the Worker's modules. Null if wrangler would bundle them all the same, because
 * the package is a link, as with pnpm, or if a package manager may yet put it elsewhere.
 */
function modulesDirectory(directory: string): string | null {
  const places = [directory];
  for (let at = directory; dirname(at) !== at; at = dirname(at)) places.push(dirname(at));
  const has = (name: string) => (place: string) => existsSync(join(place, name));
  const found = places.find(has(PACKAGE));
  const mayLink = ['pnpm-lock.yaml', 'yarn.lock'].some((name) => has(name)(directory));
  const isUnknown = mayLink || places.slice(1).some(has('package.json'));
  if (found === undefined ? isUnknown : lstatSync(join(found, PACKAGE)).isSymbolicLink())
    return null;
  return relative(directory, join(found ?? directory, PACKAGE, 'dist')).replaceAll('\\', '/');
}

/** The rules that the file has, in front of which ours goes; null: it gets none. */
type Rules = readonly object[] | 'none' | null;

function extendToml(text: string, added: object, rules: Rules): string {
  const pairs = (of: object) => Object.entries(of).map(([k, v]) => `${k} = ${JSON.stringify(v)}`);
  const inline = `{ ${pairs(RULE).join(', ')} }`;
  const lines = [...pairs(added), ...(rules === 'none' ? [`rules = [${inline}]`] : [])].join('\n');
  // A setting after the first table would belong to that table.
  const [head = ''] = text.split(/^\s*\[/m);
  const main = /^main\s*=.*\n/m.exec(head);
  const at = main === null ? 0 : main.index + main[0].length;
  const extended = `${text.slice(0, at)}${lines}\n${text.slice(at)}`;
  if (rules === null || rules === 'none') return extended;
  return extended.replace(/^(?:\[\[rules\]\]|(rules\s*=\s*\[))/m, (found, list) =>
    list ? `${list}${inline}, ` : `[[rules]]\n${pairs(RULE).join('\n')}\n\n${found}`,
  );
}

function extendJson(text: string, added: object, rules: Rules): string {
  const formattingOptions = { insertSpaces: !/^\t/m.test(text), tabSize: 2 };
  const set = (json: string, path: (string | number)[], value: unknown) =>
    applyEdits(json, modify(json, path, value, { formattingOptions, isArrayInsertion: true }));
  const extended = Object.entries(added).reduce((json, [k, v]) => set(json, [k], v), text);
  if (rules === null) return extended;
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
