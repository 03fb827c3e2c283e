import { expect, onTestFinished } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { eventually, type Workshop } from '../e2e/cluster.ts';
import { codeOf } from './markdown.ts';
import { atUrl, ROOT_PASSWORD } from './production.ts';
import type { Reader } from './reader.ts';

const TTL_MS = 10_000;
const OPERATOR_TOKEN = 't'.repeat(32);

/** Runs the server of "Servers and their leader" in three processes, against the shipped Worker. */
export async function throughKillAndRestore(reader: Reader, workshop: Workshop): Promise<void> {
  const { url, close } = await atUrl(reader.store, { EDGETCD_OPERATOR_TOKEN: OPERATOR_TOKEN });
  onTestFinished(close);
  const shell = (code: string) => reader.run({ line: 1, language: 'sh', code, directives: {} });
  const edgetcd = (words: string) =>
    shell(`unset ETCDCTL_ENDPOINTS
      EDGETCD_OPERATOR_TOKEN=${OPERATOR_TOKEN} npx edgetcd ${words} --endpoints "\${ETCD_URL:?}/edgetcd"`);
  reader.save('variables.sh', `export ETCD_URL=${url} ETCD_ROOT_PASSWORD=${ROOT_PASSWORD}`);
  const created = await shell(codeOf('docs/guide/http.md', 'as_root'));
  const password = must(/ETCD_PASSWORD=(\w+)/.exec(created)?.[1], 'the page prints the password');
  const program = ['--input-type=module', '-e', codeOf('docs/guide/elections.md', '// server.mjs')];
  const start = (ADDRESS: string) =>
    workshop.program(process.execPath, program, {
      ETCD_URL: url,
      ETCD_PASSWORD: password,
      ADDRESS,
    });
  using etcd = new Etcd({ endpoints: url, auth: { username: 'shop', password } });
  const values = async (prefix: string) =>
    Object.values(await etcd.getAll().prefix(prefix).strings()).sort();
  const stand = (names: string) => async () =>
    `${await values('shop/servers/')} ${await values('shop/primary/')}` === `${names} ${names}`;
  const tokensOf = (output: string) =>
    [...output.matchAll(/leads with token (\d+)/g)].map(([, token]) => Number(token));
  /** The tokens of all guarded writes from this revision on, in the store's order. */
  const written = async (minRevision: number) => {
    const request = { key: new TextEncoder().encode('shop/work'), minRevision };
    const { changes } = await etcd.call('/v3/kv/history', request);
    return changes.map(({ kv }) => Number(new TextDecoder().decode(kv?.value).slice(2))).reverse();
  };

  const a = start('a');
  await a.waitFor(/leads/, TTL_MS);
  const live = [start('b'), start('c')];
  onTestFinished(async () => void (await Promise.all([a, ...live].map((each) => each.stop()))));
  const tokens = () => live.flatMap(({ output }) => tokensOf(output));
  await eventually('all are registered and stand', TTL_MS, stand('a,b,c'));
  await edgetcd('snapshot servers.db');
  await a.stop('SIGKILL');
  await eventually('another server leads', 2 * TTL_MS, () => tokens().length > 0);
  expect(await stand('b,c')()).toBe(true);
  // No call has failed.
  for (const { output } of [a, ...live]) expect(output).toMatch(/^(\w leads with token \d+\n)*$/);
  const before = await written(0);

  await edgetcd('restore --in-place --snapshot servers.db --yes');
  await eventually('the live servers stand again', 2 * TTL_MS, stand('b,c'));
  const last = Math.max(...before);
  const isNew = (token: number) => token > last;
  await eventually('a new leader works', TTL_MS, () => tokens().filter(isNew).length >= 3);
  const after = await written(Math.min(...tokens().filter(isNew)));
  // Each leader has written only after the last write of the one before it.
  const all = [...before, ...after];
  expect(all).toEqual(all.toSorted((x, y) => x - y));
  expect([new Set(before).size, new Set(after).size]).toEqual([2, 1]);
  // The dead server's place has not come back, and the restore has begun one new term.
  expect(new Set([...tokensOf(a.output), ...tokens()])).toEqual(new Set(all));
}
