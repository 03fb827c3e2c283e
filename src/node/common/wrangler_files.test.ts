import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { isShadowed, projectConfiguration } from './wrangler_files.ts';

it.each([
  ['wrangler.jsonc', 'wrangler.toml', true],
  ['wrangler.json', 'wrangler.jsonc', true],
  ['wrangler.toml', 'wrangler.toml', false],
])('finds the nearest configuration, below a %s a %s', (outer, inner, isHidden) => {
  const app = mkdtempSync(join(tmpdir(), 'edgetcd-project-'));
  onTestFinished(() => rmSync(app, { recursive: true }));
  const [own, below] = [join(app, 'store', inner), join(app, 'store', 'src')];
  mkdirSync(below, { recursive: true });
  expect(projectConfiguration(below)).toBeNull();
  for (const path of [join(app, outer), own]) writeFileSync(path, '');
  expect([projectConfiguration(below), isShadowed(own)]).toEqual([own, isHidden]);
});
