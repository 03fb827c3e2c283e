import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'smol-toml';
import { expect, onTestFinished } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { freeFirstPort } from '../e2e/cluster.ts';
import { blocksOf, read } from '../manual/markdown.ts';
import { Account } from './account.ts';
import { Owner } from './owner.ts';

/** Follows Going to production, Staging and Upgrades. @returns the output of the first and last */
export async function followProduction(owner: Owner, shell: NodeJS.ProcessEnv): Promise<string> {
  const files = readdirSync(owner.project);
  let output = '';
  const follow = async (page: string) => {
    for (const block of blocksOf(read(page))) output += await owner.follow(block);
  };
  await follow('docs/operation/production.md');
  expect(output).toContain(owner.secret);
  const bucket = await (await owner.atRoute('/backups?all')).text();
  expect(bucket).not.toMatch(/_rehearsal\/[^"]*\.(snapshot|replaced)/);
  await followStaging(owner, shell, files.includes('wrangler.toml') ? 'toml' : 'jsonc');
  await follow('docs/operation/upgrades.md');
  expect(readdirSync(owner.project)).toEqual(files);
  return output;
}

async function followStaging(owner: Owner, shell: NodeJS.ProcessEnv, format: string) {
  const [, section = ''] = read('docs/operation/cloudflare.md').split('### Staging');
  const blockIn = (language: string) =>
    must(
      blocksOf(section).find((it) => it.language === language),
      'a block',
    );
  const path = join(owner.project, `wrangler.${format}`);
  const [text, { code }] = [readFileSync(path, 'utf8'), blockIn(format)];
  writeFileSync(path, format === 'toml' ? `${text}\n${code}` : text.replace('{', `{\n${code}`));
  const account = new Account(owner.project, await freeFirstPort(), 'staging');
  onTestFinished(() => account.close());
  const staging = new Owner(owner.project, account, shell);
  // The shell may still be that of Going to production.
  const output = await staging.follow(blockIn('sh'), { EDGETCD_OPERATOR_TOKEN: owner.secret });
  expect(output).toContain('env.BACKUPS (my-worker-staging-backups)');
  expect(output).not.toContain('not inherited');
  expect([await owner.get('visits'), await owner.get('visits', '--profile staging')]).toEqual([
    '1',
    '',
  ]);
}

/** Copies the project as the quick start has left it, but with a wrangler.jsonc. */
export function withJsonc(project: string, copy: string): string {
  cpSync(project, copy, { recursive: true, verbatimSymlinks: true });
  const toml = join(copy, 'wrangler.toml');
  const { r2_buckets: _, env: _env, ...settings } = parse(readFileSync(toml, 'utf8'));
  writeFileSync(join(copy, 'wrangler.jsonc'), `// A comment\n${JSON.stringify(settings, null, 2)}`);
  for (const name of readdirSync(join(copy, 'test'))) {
    const test = join(copy, 'test', name);
    writeFileSync(test, readFileSync(test, 'utf8').replace('wrangler.toml', 'wrangler.jsonc'));
  }
  rmSync(toml);
  return copy;
}
