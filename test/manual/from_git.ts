import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { eventually, type Workshop } from '../e2e/cluster.ts';
import { type Block, blocksOf, codeOf, read } from './markdown.ts';
import { atUrl, ROOT_PASSWORD } from './production.ts';
import type { Reader } from './reader.ts';

export const FLAGS_PAGE = 'docs/guide/flags.md';
const WAIT_MS = 30_000;

/** Runs the commands of "Flags and settings" and its server against the shipped Worker. */
export async function settingsFromGit(reader: Reader, workshop: Workshop): Promise<void> {
  const { url, close } = await atUrl(reader.store);
  onTestFinished(close);
  const variables = { ETCD_URL: url, APP_PASSWORD: 'of-app' };
  const given = { ...variables, CI_PASSWORD: 'of-ci', ETCD_ROOT_PASSWORD: ROOT_PASSWORD };
  const assignments = Object.entries(given).map(([name, value]) => `${name}=${value}`);
  reader.save('variables.sh', `export ${assignments.join(' ')}`);
  const blocks = blocksOf(read(FLAGS_PAGE));
  for (const { directives, code } of blocks)
    if (directives.file) reader.save(directives.file, code);
  const commands = blocks.filter(({ language }) => language === 'sh');
  const next = async () => {
    const block: Block = must(commands.shift(), 'the page has a further block');
    const output = await reader.run(block);
    expect(output).toContain(block.directives.prints ?? '');
    return output;
  };

  await next();
  const push = await next();
  using root = new Etcd({ endpoints: url, auth: { username: 'root', password: ROOT_PASSWORD } });
  expect((await root.call('/v3/cluster/member/list', {})).members).toHaveLength(3);
  const under = (prefix: string) => root.namespace(prefix).getAll().strings();
  const pushed = await under('prod/');
  const script = join(reader.store.project, 'server.mjs');
  const server = workshop.program(process.execPath, [script], variables);
  onTestFinished(async () => void (await server.stop()));
  await server.waitFor(/pool of 10/, WAIT_MS);

  expect(await next()).toContain(codeOf(FLAGS_PAGE, '- prod/legacy-checkout'));
  expect(await under('prod/')).toEqual(pushed);
  const promotion = await next();
  expect(await under('prod/')).toEqual(await under('staging/'));
  await server.waitFor(/pool of 20/, WAIT_MS);
  const undo = await next();
  expect(undo).toMatch(/^4 {2}\S+ {2}ci {2}prod\/legacy-checkout {2}\(deleted\)$/m);
  expect([await under('prod/'), commands]).toEqual([pushed, []]);
  expect(push + promotion + undo).not.toMatch(/example\.com|true|5s|of-ci/);

  const views = () => server.output.match(/^\d+ settings.*/gm) ?? [];
  await eventually('the server has the undo', WAIT_MS, () => views().length >= 3);
  const [old, promoted] = ['4 settings, with a pool of 10', '5 settings, with a pool of 20'];
  expect(views()).toEqual([old, promoted, old]);
  await root.auth.user('app').delete();
  await server.waitFor(/no longer follow the store/, WAIT_MS);
}
