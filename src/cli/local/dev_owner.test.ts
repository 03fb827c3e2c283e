import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { scratchDirectory } from '../../../test/support/cli/run.ts';
import { ownSecret } from './dev_owner.ts';

const NAME = 'EDGETCD_OPERATOR_TOKEN';
const line = (value: string) => `${NAME}=${value}\n`;
const STAGING = { CLOUDFLARE_ENV: 'staging' };
const VARS = `[vars]\n${NAME} = "top"\n[env.staging.vars]\n${NAME} = "staged"\n`;

it.each([
  ['', {}, {}, undefined],
  [`--var A:b ${NAME}:flag`, {}, { '.dev.vars': line('file') }, 'flag'],
  ['', {}, { '.dev.vars': `\uFEFF${line('file')}`, '.env': line('env') }, 'file'],
  ['', STAGING, { '.dev.vars': line('file'), '.dev.vars.staging': line('staged') }, 'staged'],
  [
    '--env-file a b --env-file=c',
    {},
    { '.dev.vars': line('file'), a: line('a'), b: line('b') },
    'b',
  ],
  [
    '-e staging',
    {},
    { '.env.local': line('local'), '.env.staging': `A=x\n${line('$A-y')}` },
    'x-y',
  ],
  ['', { [NAME]: 'of production' }, {}, undefined],
  ['', { [NAME]: 'shell', CLOUDFLARE_INCLUDE_PROCESS_ENV: 'true' }, {}, 'shell'],
  ['', {}, { 'wrangler.toml': `\uFEFF${VARS}` }, 'top'],
  ['', STAGING, { 'wrangler.toml': VARS }, 'staged'],
])('dev %s with %j and %j has the secret %s', (flags, shell, files, secret) => {
  const folder = scratchDirectory();
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  expect(ownSecret(flags.split(' '), join(folder, 'wrangler.toml'), shell)).toBe(secret);
});
