import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parse } from 'smol-toml';
import { beforeEach, expect, it } from 'vitest';
import { scratchDirectory } from '../../../test/support/cli/run.ts';
import { builtConfiguration } from '../../node/built_configuration.mjs';
import { rootDirectory, templateDirectory } from '../../node/tools.ts';
import { writeChange } from './change.ts';
import { variablesFor } from './members.ts';
import { isStandalone, planStandalone } from './standalone.ts';

const CHECKOUT = readFileSync(join(rootDirectory, 'wrangler.toml'), 'utf8');
const PACKAGED = builtConfiguration(CHECKOUT, '.');
const LISTED = '{ "dependencies": { "edgetcd": "^1" } }';

let directory = '';
beforeEach(() => {
  directory = join(scratchDirectory(), 'store');
});

function write(path: string, text = ''): void {
  mkdirSync(dirname(join(directory, path)), { recursive: true });
  writeFileSync(join(directory, path), text);
}

const read = (path: string): string => readFileSync(join(directory, path), 'utf8');

/** @returns the paths that it has written */
function init(members = 3, source = PACKAGED): string[] {
  const { changes } = planStandalone(directory, templateDirectory, '^1', members, source);
  for (const change of changes) writeChange(directory, change);
  return changes.map(({ path }) => path);
}

const pathsIn = (dist: string) => ({
  main: `${dist}/worker.js`,
  base_dir: dist,
  assets: { directory: `${dist}/console` },
});

it.each([
  ['the checkout', CHECKOUT],
  ['the package', PACKAGED],
])('the wrangler.toml of %s changes only its paths, so the data stays', (_, source) => {
  expect(init(3, source)).toEqual(['package.json', '.gitignore', 'wrangler.toml']);
  const { build: _build, assets, ...same } = parse(CHECKOUT);
  const paths = pathsIn('node_modules/edgetcd/dist');
  const expected = { ...same, ...paths, assets: { ...Object(assets), ...paths.assets } };
  expect(parse(read('wrangler.toml'))).toEqual(expected);
  expect(read('wrangler.toml')).not.toMatch(/npm run| docs\//);
  const manifest = { name: 'store', private: true, dependencies: { edgetcd: '^1' } };
  expect(JSON.parse(read('package.json'))).toEqual(manifest);
});

it('takes --members once, and then leaves the project as it is', () => {
  init(1);
  expect(parse(read('wrangler.toml'))['vars']).toMatchObject({
    ETCD_INITIAL_CLUSTER: 'm1=do://m1',
  });
  write('node_modules/edgetcd/dist/worker.js');
  expect([isStandalone(directory), init(5)]).toEqual([true, []]);
});

it.each([
  [1, variablesFor(1)['ETCD_QUOTA_BACKEND_BYTES'], [expect.stringContaining('quota is 350 MB')]],
  [3, undefined, []],
  [5, undefined, []],
])('with %i members, sets and prints the quota %s', (members, quota, said) => {
  const { notes } = planStandalone(directory, templateDirectory, '^1', members, PACKAGED);
  expect(notes.filter((note) => note.includes('quota'))).toEqual(said);
  init(members);
  expect(Object(parse(read('wrangler.toml'))['vars']).ETCD_QUOTA_BACKEND_BYTES).toBe(quota);
});

it.each([
  ['wrangler.toml', 'main = "src/index.ts"'],
  ['wrangler.jsonc', '{ "main": '],
  ['cloudflare.config.ts', 'export default {};'],
])('refuses the folder of another Worker: %s', (path, text) => {
  write(path, text);
  expect(() => init()).toThrow(`${path} already configures a Worker here`);
  expect([readdirSync(directory), read(path)]).toEqual([[path], text]);
});

it.each([
  ['its workspace has installed', LISTED, '../node_modules'],
  ['it will install itself', '{}', 'node_modules'],
])('names the package that %s', (_, manifest, modules) => {
  write('package.json', manifest);
  write('../node_modules/edgetcd/dist/worker.js');
  init();
  expect(parse(read('wrangler.toml'))).toMatchObject(pathsIn(`${modules}/edgetcd/dist`));
});

it('follows the package to another folder', () => {
  write('package.json', LISTED);
  write('node_modules/edgetcd/dist/worker.js');
  init();
  renameSync(join(directory, 'node_modules'), join(directory, '../node_modules'));
  expect(init()).toEqual(['wrangler.toml']);
  expect(parse(read('wrangler.toml'))).toMatchObject(pathsIn('../node_modules/edgetcd/dist'));
});
