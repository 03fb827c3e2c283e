import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { put } from './client.ts';
import {
  eventually,
  freeFirstPort,
  type RunningCluster,
  StartedCommand,
  type StartedProgram,
  Workshop,
} from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';
import { hasEtcdctl } from './etcdctl.ts';

/** `edgetcd make-mirror` from one cluster to another. */

const workshop = new Workshop();
const started: StartedProgram[] = [];
let [source, target] = [] as unknown as [RunningCluster, RunningCluster];
let [from, to] = ['', ''];

beforeAll(async () => {
  const launched = async () =>
    workshop.launch({ dataDir: workshop.dataDir(), port: await freeFirstPort(1), size: 1 });
  source = await launched();
  target = await launched();
  from = must(source.endpoints[0], 'a member');
  to = must(target.endpoints[0], 'a member');
}, 90_000);

afterAll(async () => {
  await Promise.all(started.map((each) => each.stop('SIGKILL')));
  await workshop.clear();
});

function mirror(...args: string[]): StartedProgram {
  const environment = { ETCDCTL_ENDPOINTS: from };
  const program = new StartedCommand(['make-mirror', ...args], environment, 'edgetcd');
  started.push(program);
  return program;
}

async function said(url: string, line: string, input = ''): Promise<string> {
  const { code, output, errors } = await runEdgetcd(url, line.split(' '), { input });
  if (code !== 0) throw new Error(`edgetcd ${line}: ${code} ${errors}`);
  return output;
}

/** Waits until the target has the keys of the source, with another prefix. */
async function isCopied(prefix: string, copy: string): Promise<void> {
  const texts = async () => [
    await said(from, `export --prefix ${prefix}`),
    (await said(to, `export --prefix ${copy}`)).replaceAll(`"key":"${copy}`, `"key":"${prefix}`),
  ];
  await eventually(`${prefix} is copied`, 20_000, async () => {
    const [wanted, found] = await texts();
    return wanted === found;
  });
}

describe('edgetcd make-mirror', () => {
  it('copies keys and their changes, and continues where it ended', async () => {
    const lines = Array.from({ length: 700 }, (_, i) => `{"key":"a/${i}","value":"${i}"}`);
    await said(from, 'import', lines.join('\n'));
    await put(from, 'other', '1');
    await put(to, 'copy/own', '1');
    const first = mirror('--prefix', 'a/', '--dest-prefix', 'copy/', to);
    await eventually('all are copied', 20_000, async () => {
      return (await said(to, 'get --prefix copy/ --count-only')) === '701\n';
    });
    await said(to, 'del copy/own');
    await said(from, 'txn', '\nput a/1 x\ndel a/2\nput a/new y\n\n\n');
    for (let i = 0; i < 50; i++) await put(from, 'a/often', String(i));
    await said(from, 'del a/3');
    await isCopied('a/', 'copy/');
    await first.stop('SIGINT');
    const rev = must(/to continue, use --rev (\d+)/.exec(first.output)?.[1], 'it says how');

    await said(from, 'del a/4');
    await put(from, 'a/5', 'later');
    const second = mirror('--prefix', 'a/', '--dest-prefix', 'copy/', '--rev', rev, to);
    await isCopied('a/', 'copy/');
    await second.stop('SIGINT');
    expect(await said(to, 'get other')).toBe('');
  }, 60_000);

  it('keeps its transactions within --max-txn-ops', async () => {
    await said(from, 'txn', '\nput few/1 x\nput few/2 x\nput few/3 x\n\n\n');
    const program = mirror('--prefix', 'few/', '--max-txn-ops', '2', to);
    await isCopied('few/', 'few/');
    await program.stop('SIGINT');
    const { kvs } = JSON.parse(await said(to, 'get --prefix few/ -w json'));
    const revisions = kvs.map(
      (kv: { mod_revision: number }) => kv.mod_revision - kvs[0].mod_revision,
    );
    expect(revisions).toEqual([0, 0, 1]);
  });

  it('continues after crashes of both clusters', async () => {
    await put(from, 'b/0', '0');
    const program = mirror('--prefix', 'b/', to);
    await isCopied('b/', 'b/');
    for (const each of [target, source]) {
      const returned = each.killAndAwaitReturn('m1');
      for (let i = 0; i < 20; i++) {
        await eventually('a put', 20_000, () =>
          put(from, `b/${i}`, 'new').then(Boolean, () => false),
        );
      }
      await returned;
      await said(from, 'del b/7');
      await isCopied('b/', 'b/');
    }
    await program.stop('SIGINT');
  }, 60_000);

  it.skipIf(!hasEtcdctl)(
    'copies what etcdctl copies',
    async () => {
      for (const key of ['c/x', 'c/y', 'c/c/z']) await put(from, key, key);
      for (const [name, flags] of [
        ['same', ['--prefix', 'c/']],
        ['other', ['--prefix', 'c/', '--dest-prefix', 'd/']],
        ['none', ['--prefix', 'c/', '--no-dest-prefix']],
      ] as const) {
        const texts: string[] = [];
        for (const isOurs of [true, false]) {
          await said(to, 'del  --prefix');
          const args = ['make-mirror', ...flags, to];
          const program = isOurs
            ? mirror(...flags, to)
            : workshop.program('etcdctl', ['--endpoints', from, ...args]);
          await put(from, 'c/x', name + isOurs);
          let text = '';
          // etcdctl copies the three keys one by one, and each takes two lines.
          await eventually('a copy', 20_000, async () => {
            text = await said(to, 'get  --prefix');
            return text.includes(name + isOurs) && text.split('\n').length > 6;
          });
          texts.push(text.replace(name + isOurs, ''));
          await program.stop('SIGINT');
        }
        expect(texts[0]).toBe(texts[1]);
        expect(texts[0]?.match(/\n/g)).toHaveLength(6);
      }
    },
    60_000,
  );

  it('rejects a mirror without an end, and a wrong command line', async () => {
    const run = (...args: string[]) => runEdgetcd(from, ['make-mirror', ...args]);
    const endless = await run('--prefix', 'a/', '--dest-prefix', 'a/copy/', from);
    expect(endless).toMatchObject({ code: 128, errors: expect.stringContaining('among the keys') });
    expect(await run()).toMatchObject({ code: 128 });
    const both = await run('--dest-prefix', 'a', '--no-dest-prefix', to);
    expect(both).toMatchObject({ code: 128, errors: expect.stringContaining('choose one') });
  });
});
