import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { templateDirectory } from '../../node/tools.ts';
import { parseConfiguration } from '../../shared/wrangler/read_file.ts';
import { planProject } from './plan.ts';

let workspace = '';
beforeEach(() => {
  workspace = mkdtempSync(join(tmpdir(), 'edgetcd-init-'));
  mkdirSync(join(workspace, 'app'));
});
afterEach(() => rmSync(workspace, { recursive: true }));

const RULE = { type: 'ESModule', globs: ['**/edgetcd-*.js'], fallthrough: true };
const TEXT = { type: 'Text', globs: ['**/*.sql'] };
const ONE_FILE = {};
const modules = (base_dir = 'node_modules/edgetcd/dist', ...rules: object[]) => ({
  ...{ find_additional_modules: true, base_dir, rules: [RULE, ...rules] },
});

function write(path: string, text = '{}'): void {
  mkdirSync(dirname(join(workspace, path)), { recursive: true });
  writeFileSync(join(workspace, path), text);
}

/** Carries out the change of the file, after which it must need no other. */
function settingsIn(path: string): object {
  const changeOf = () =>
    planProject(join(workspace, 'app'), templateDirectory, '^1').changes.find(
      (change) => change.path === path,
    );
  const content = changeOf()?.content ?? '';
  write(`app/${path}`, content);
  expect(changeOf()).toBeUndefined();
  const all = Object.entries(parseConfiguration(path, content));
  return Object.fromEntries(all.filter(([name]) => name in modules() || name === 'keep_names'));
}

const LAYOUTS: readonly [string, () => void, object][] = [
  ['npm', () => write('app/node_modules/edgetcd/package.json'), modules()],
  ['nothing installed', () => {}, modules()],
  [
    'a workspace',
    () => write('node_modules/edgetcd/package.json'),
    modules('../node_modules/edgetcd/dist'),
  ],
  ['a workspace with nothing installed', () => write('package.json'), ONE_FILE],
  [
    'pnpm',
    () => {
      write('app/node_modules/.pnpm/edgetcd/package.json');
      const modules = join(workspace, 'app/node_modules');
      symlinkSync(join(modules, '.pnpm/edgetcd'), join(modules, 'edgetcd'), 'junction');
    },
    ONE_FILE,
  ],
];

it.each(LAYOUTS)('a new project with %s gets the settings that work there', (_, lay, expected) => {
  lay();
  expect(settingsIn('wrangler.toml')).toEqual(expected);
});

it.each(LAYOUTS)('so does an existing one with %s', (_, lay, expected) => {
  lay();
  write('app/wrangler.jsonc', '{ "main": "index.js" }');
  expect(settingsIn('wrangler.jsonc')).toEqual(expected);
});

it.each([
  ['main = "a.js"\n[vars]\nA = "b"\n', modules()],
  ['[vars]\nA = "b"\n', modules()],
  ['rules = [{ type = "Text", globs = ["**/*.sql"] }]\n', modules(undefined, TEXT)],
  ['main = "a.js"\n[[rules]]\ntype = "Text"\nglobs = ["**/*.sql"]\n', modules(undefined, TEXT)],
  ['keep_names = true\n', { ...modules(), keep_names: true }],
  ['keep_names = false\n', { ...modules(), keep_names: false }],
  ['base_dir = "src"\n', { base_dir: 'src' }],
  ['find_additional_modules = false\n', { find_additional_modules: false }],
  ['no_bundle = true\n', {}],
])('the settings of %j stay', (text, expected) => {
  write('app/wrangler.toml', text);
  expect(settingsIn('wrangler.toml')).toEqual(expected);
});

it('the rules of a wrangler.jsonc stay, and a project of Vite gets no settings', () => {
  write('app/wrangler.jsonc', JSON.stringify({ rules: [TEXT] }));
  expect(settingsIn('wrangler.jsonc')).toEqual(modules(undefined, TEXT));
  write('app/wrangler.jsonc');
  write('app/package.json', '{ "devDependencies": { "@cloudflare/vite-plugin": "1" } }');
  expect(settingsIn('wrangler.jsonc')).toEqual({});
});

const notes = () => planProject(join(workspace, 'app'), templateDirectory, '^1').notes;

it.each([
  ['keep_names = false\n', 1],
  ['[env.staging]\nkeep_names = false\n', 1],
  ['keep_names = true\n', 0],
  ['', 0],
])('init says what %j does to the names of classes', (text, count) => {
  write('app/wrangler.toml', text);
  expect(notes().filter((note) => /rename the classes/.test(note))).toHaveLength(count);
});

it.each([
  ['wrangler.toml', 'node_modules', '../node_modules', (base: string) => `base_dir = '${base}'\n`],
  ['wrangler.json', '../node_modules', 'node_modules', (base: string) => `{"base_dir":"${base}"}`],
])('base_dir in %s follows the package from %s to %s', (name, from, to, textOf) => {
  write(`app/${name}`, textOf(`${from}/edgetcd/dist`));
  expect(notes()).toEqual([expect.stringContaining('does not exist: install the packages')]);
  write(`app/${to}/edgetcd/dist/worker.js`);
  expect(notes()).toEqual([]);
  expect(settingsIn(name)).toEqual({ base_dir: `${to}/edgetcd/dist` });
});
