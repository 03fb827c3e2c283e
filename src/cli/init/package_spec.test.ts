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
  [{}, '^1.2.3'],
])('a new project gets the package from where it came: %j', (manifest, spec) => {
  writeFileSync(join(directory, 'package.json'), JSON.stringify(manifest));
  expect(packageSpec(installed, '1.2.3', project)).toBe(spec);
  const byPnpm = join(directory, 'node_modules', '.pnpm', 'edgetcd@1', 'node_modules', 'edgetcd');
  expect(packageSpec(byPnpm, '1.2.3', project)).toBe(spec);
});

it('a new project links to a checkout', () => {
  expect(packageSpec(join(directory, 'checkout'), '1.2.3', project)).toBe('file:../checkout');
});
