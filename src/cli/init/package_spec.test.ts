import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { packageSpec } from './package_spec.ts';

const directory = mkdtempSync(join(tmpdir(), 'edgetcd-spec-'));
afterAll(() => rmSync(directory, { recursive: true }));

const installed = join(directory, 'node_modules', 'edgetcd');
const project = join(directory, 'my-worker');
mkdirSync(installed, { recursive: true });

it.each([
  [
    { dependencies: { edgetcd: 'git+https://git.example/edgetcd.git' } },
    'git+https://git.example/edgetcd.git',
  ],
  [{ devDependencies: { edgetcd: 'file:../edgetcd.tgz' } }, 'file:../../edgetcd.tgz'],
  [{ dependencies: { edgetcd: './e.tgz' } }, 'file:../e.tgz'],
])('a new project gets the package from where it came: %j', (manifest, spec) => {
  writeFileSync(join(directory, 'package.json'), JSON.stringify(manifest));
  expect(packageSpec(installed, project)).toBe(spec);
  const byYarn = join(tmpdir(), 'edgetcd.zip', 'node_modules', 'edgetcd');
  expect(packageSpec(byYarn, project, directory)).toBe(spec);
  const byPnpm = join(directory, 'node_modules', '.pnpm', 'edgetcd@1', 'node_modules', 'edgetcd');
  expect(packageSpec(byPnpm, project)).toBe(spec);
});

it('a new project links to a checkout', () => {
  expect(packageSpec(join(directory, 'checkout'), project)).toBe('file:../checkout');
});

it('a new project links to a global installation', () => {
  const global = join(directory, 'lib', 'node_modules', 'edgetcd');
  expect(packageSpec(global, project)).toBe('file:../lib/node_modules/edgetcd');
});
