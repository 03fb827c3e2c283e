import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, sep } from 'node:path';

/** A monorepo's root is at most so far above its Workers. A larger tree is slow to search. */
const LEVELS_MAX = 3;
const FOLDERS_MAX = 5_000;

/**
 * Searches ever larger trees around the folder until one has a match, but not inside a match.
 * @param home contains most projects, so it is no monorepo
 */
export function findAround<T>(folder: string, home: string, match: (at: string) => T | null): T[] {
  const found: T[] = [];
  let left = FOLDERS_MAX;
  const search = (at: string, searched?: string): void => {
    if (at === searched || --left < 0) return;
    const it = match(at);
    if (it) found.push(it);
    else for (const inner of foldersAt(at, ['*'])) search(inner, searched);
  };
  search(folder);
  for (let at = folder, level = 0; level < LEVELS_MAX && found.length === 0; level++) {
    const root = dirname(at);
    if (root === dirname(root) || (home + sep).startsWith(root + sep)) break;
    search(root, at);
    at = root;
  }
  return left < 0 ? [] : found;
}

/** The root of the repository, or else the outermost package. The user's home is neither. */
export function monorepoOf(folder: string, home: string): string | null {
  if (folder === dirname(folder) || (home + sep).startsWith(folder + sep)) return null;
  const has = (name: string) => existsSync(join(folder, name));
  if (has('.git')) return folder;
  const isPackage = has('package.json') || has('pnpm-workspace.yaml');
  return monorepoOf(dirname(folder), home) ?? (isPackage ? folder : null);
}

/** The folders in which a monorepo may have Workers that git does not know. */
export function foldersBelow(root: string): string[] {
  const found: string[] = [];
  for (let level = 0, last = [root]; level < LEVELS_MAX; level++) {
    last = last.flatMap((it) => foldersAt(it, ['*'])).slice(0, FOLDERS_MAX - found.length);
    found.push(...last);
  }
  return found;
}

/** The packages of the nearest workspace that lists this folder, or none. */
export function packagesBeside(folder: string, root = dirname(folder)): string[] {
  const patterns = patternsIn(root);
  const expand = (pattern: string) => foldersAt(root, pattern.split('/'));
  const excluded = patterns.flatMap((it) => (it.startsWith('!') ? expand(it.slice(1)) : []));
  const packages = [...new Set(patterns.flatMap(expand))].filter((it) => !excluded.includes(it));
  if (packages.includes(folder)) return packages;
  return dirname(root) === root ? [] : packagesBeside(folder, dirname(root));
}

function patternsIn(root: string): string[] {
  const read = (name: string) => readFileSync(join(root, name), 'utf8');
  const ofNpm = () => {
    const { workspaces } = JSON.parse(read('package.json').trim());
    return [...(workspaces.packages ?? workspaces)].map(String);
  };
  const ofPnpm = () => {
    const text = read('pnpm-workspace.yaml');
    // An import would slow the start of every command.
    const yaml = createRequire(import.meta.url)('js-yaml') as typeof import('js-yaml');
    return (yaml.load(text) as { packages: unknown[] }).packages.map(String);
  };
  return [...orNone(ofNpm), ...orNone(ofPnpm)];
}

function foldersAt(folder: string, [name, ...rest]: readonly string[]): string[] {
  if (name === undefined) return [folder];
  if (name !== '*' && name !== '**') return foldersAt(join(folder, name), rest);
  const inside = orNone(() => readdirSync(folder, { withFileTypes: true }))
    .filter((it) => it.isDirectory() && it.name !== 'node_modules' && !it.name.startsWith('.'))
    .flatMap((it) => foldersAt(join(folder, it.name), name === '*' ? rest : [name, ...rest]));
  return name === '*' ? inside : [...foldersAt(folder, rest), ...inside];
}

/** A file that is missing or damaged is no fact. */
function orNone<T>(read: () => T[]): T[] {
  try {
    return read();
  } catch {
    return [];
  }
}
