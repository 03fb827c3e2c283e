import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { currentNode, installed } from './toolchain.mjs';

/**
 * Installs a package that exports its version, as npm would, and notes the call. It fails with the
 * code in FAKE_NPM_ERROR.
 */
const fakeNpm = `
const { appendFileSync, mkdirSync, writeFileSync } = require('node:fs');
const [, name, version] = /^(.+)@(.+)$/.exec(process.argv.at(-1));
appendFileSync(__dirname + '/calls', name + '\\n');
if (process.env.FAKE_NPM_ERROR) {
  console.error('npm error code ' + process.env.FAKE_NPM_ERROR);
  process.exit(1);
}
if (process.env.npm_config_dry_run) process.exit();
mkdirSync('node_modules/' + name, { recursive: true });
writeFileSync('node_modules/' + name + '/index.js', 'module.exports = ' + JSON.stringify(version));
const packages = { ['node_modules/' + name]: { integrity: 'sha512-fake' } };
writeFileSync('package-lock.json', JSON.stringify({ packages }));
`;

let directory = '';
let cache = '';
let says: ReturnType<typeof vi.spyOn>;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'edgetcd-toolchain-'));
  cache = join(directory, 'cache');
  writeFileSync(join(directory, 'npm-cli.js'), fakeNpm);
  vi.stubEnv('npm_execpath', join(directory, 'npm-cli.js'));
  vi.stubEnv('EDGETCD_CACHE_DIR', cache);
  vi.stubEnv('PATH', directory);
  says = vi.spyOn(console, 'error').mockImplementation(() => undefined);
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true, force: true });
});

test('a package is installed once, and resolves from its directory', async () => {
  const first = await installed('@some/package', '1.2.3');
  expect(createRequire(`${first}/`)('@some/package')).toBe('1.2.3');
  expect(await installed('@some/package', '1.2.3')).toBe(first);
  expect(says.mock.calls).toEqual([
    [`edgetcd: installing @some/package 1.2.3 into ${cache} (edgetcd needs it) …`],
  ]);
});

test('flags of the npm command that started this process do not apply to an installation', async () => {
  vi.stubEnv('npm_config_dry_run', 'true');
  const directory = await installed('one', '1.0.0');
  expect(createRequire(`${directory}/`)('one')).toBe('1.0.0');
});

test('concurrent installations leave one directory', async () => {
  const both = await Promise.all([installed('one', '1.0.0'), installed('one', '1.0.0')]);
  expect(both[0]).toBe(both[1]);
  expect(readdirSync(cache)).toEqual(['one-1.0.0']);
});

test('an interrupted installation is repeated, and its remains are removed', async () => {
  const remains = join(cache, 'one-1.0.0.abcdef');
  mkdirSync(remains, { recursive: true });
  utimesSync(remains, 0, 0);
  await installed('one', '1.0.0');
  expect(readdirSync(cache)).toEqual(['one-1.0.0']);
});

test.each([
  ['ENOSPC', /the disk is full.*EDGETCD_CACHE_DIR/],
  ['EROFS', /cannot be written.*EDGETCD_CACHE_DIR/],
  ['EAI_AGAIN', /does not reach its registry/],
  ['E404', /npm error code E404/],
])('after %s the error names the cause, and nothing is left', async (code, message) => {
  vi.stubEnv('FAKE_NPM_ERROR', code);
  await expect(installed('one', '1.0.0')).rejects.toThrow(message);
  expect(readdirSync(cache)).toEqual([]);
});

test('a Node that is new enough for the command is used itself', async () => {
  expect(await currentNode('tools', '22.19.0')).toBe(process.execPath);
  expect(await currentNode('tools', '26.0.0')).toBe(process.execPath);
  expect(await currentNode('own', '20.19.0')).toBe(process.execPath);
  expect(says).not.toHaveBeenCalled();
});

/** Puts a micromamba on the PATH. Its fifth argument is the directory to create. */
function fakeMicromamba(script: string): void {
  writeFileSync(join(directory, 'micromamba'), `#!/bin/sh\nPATH=/bin:/usr/bin\n${script}\n`, {
    mode: 0o755,
  });
}

test("an older Node gets conda-forge's, once, if the machine has micromamba", async () => {
  fakeMicromamba('mkdir -p "$5/bin" && echo "$@" > "$5/bin/node"');
  const node = await currentNode('tools', '22.18.0');
  expect(readFileSync(node, 'utf8')).toContain('--override-channels -c conda-forge nodejs=24');
  expect(readFileSync(node, 'utf8')).toContain(`--relocate-prefix ${join(node, '../..')} `);
  expect(await currentNode('own', '18.0.0')).toBe(node);
  expect(says.mock.calls).toEqual([[expect.stringContaining('22.19 or newer, and this is 22.18')]]);
});

test('a package of Node with another hash is not kept', async () => {
  fakeMicromamba('echo offline >&2; exit 1');
  await expect(currentNode('tools', '22.18.0')).rejects.toThrow('its hash is sha512-fake instead');
  expect(says.mock.calls.join()).toMatch(/Node 24 .*: offline.*node-.* a third party publishes/);
  expect(readdirSync(cache)).toEqual([]);
  await installed('one', '1.0.0', 'pinned', 'sha512-fake');
  expect(readdirSync(cache)).toEqual(['one-1.0.0']);
});

test('without a newer Node the error says which one to install', async () => {
  vi.stubEnv('FAKE_NPM_ERROR', 'ENOTFOUND');
  const failure = /this is 20\.0\.0: .*or install Node 24\./;
  await expect(currentNode('own', '20.0.0')).rejects.toThrow(failure);
});
