import { once } from 'node:events';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { currentRevision, put } from './client.ts';
import { freeFirstPort, Workshop } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';
import { freePorts, RealEtcd, withoutEtcd } from './real_etcd.ts';

/** The commands that etcdctl does not have, against our cluster and a real etcd. */

const workshop = new Workshop();
const urls: { ours: string; etcd: string } = { ours: '', etcd: '' };

beforeAll(async () => {
  const port = await freeFirstPort(1);
  const env = { EDGETCD_CLUSTERS: 'open' };
  const cluster = workshop.launch({ dataDir: workshop.dataDir(), port, size: 1, env });
  if (withoutEtcd === null) {
    const [client, peer] = await freePorts(2, 28_300);
    const ports = [must(client, 'a port'), must(peer, 'a port')] as const;
    const peers = `m1=http://127.0.0.1:${peer}`;
    const etcd = new RealEtcd(workshop, 'm1', ports, ['--initial-cluster', peers]);
    await etcd.ready();
    urls.etcd = etcd.clientUrl;
  }
  urls.ours = must((await cluster).endpoints[0], 'a member');
}, 60_000);

afterAll(() => workshop.clear());

/** Starts a server. @returns its URL */
async function listening(server: Server): Promise<string> {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function close(server: Server): void {
  server.close();
  server.closeAllConnections();
}

/** The output of a command that must succeed. */
async function said(url: string, line: string, input = ''): Promise<string> {
  const { code, output, errors } = await runEdgetcd(url, line.split(' '), { input });
  if (code !== 0) throw new Error(`edgetcd ${line}: ${code} ${errors}`);
  return output;
}

describe.each(['ours', 'etcd'] as const)('with the cluster of %s', (name) => {
  const isSkipped = name === 'etcd' && withoutEtcd !== null;

  it.skipIf(isSkipped)('ls lists folders without reading them', async () => {
    const url = urls[name];
    for (const key of ['a', 'b/1', 'b/2/x', 'b/3', 'b-', 'c/1', 'd'])
      await put(url, `ls/${key}`, 'v');
    for (let i = 0; i < 9; i++) await put(url, `ls/b/many/${i}`, 'v');
    expect(await said(url, 'ls ls/')).toBe('ls/a\nls/b-\nls/b/\nls/c/\nls/d\n');
    expect(await said(url, 'ls -l ls/b/')).toBe(
      'ls/b/1  1 byte\nls/b/2/  1 key\nls/b/3  1 byte\nls/b/many/  9 keys\n',
    );
    expect(await said(url, 'ls none/')).toBe('');
  });

  it.skipIf(isSkipped)('ls reads few keys of large folders', async () => {
    const lines = Array.from({ length: 900 }, (_, i) => {
      return JSON.stringify({ key: `big/${i % 3}/${i}`, value: 'v' });
    });
    await said(urls[name], 'import', lines.join('\n'));
    let keys = 0;
    const proxy = createServer(async (request, response) => {
      const init = { method: 'POST', body: await text(request) };
      const answer = await (await fetch(urls[name] + request.url, init)).text();
      keys += answer.split('"mod_revision"').length - 1;
      response.end(answer);
    });
    const url = await listening(proxy);
    expect(await said(url, 'ls big/')).toBe('big/0/\nbig/1/\nbig/2/\n');
    expect(keys).toBeLessThan(20);
    close(proxy);
  });

  it.skipIf(isSkipped)('log, diff and restore know the past', async () => {
    const url = urls[name];
    await put(url, 'h/a', 'red');
    const revision = await put(url, 'h/b', 'kept');
    await put(url, 'h/a', 'blue');
    await said(url, 'del h/b');
    await put(url, 'h/c', 'new');
    const log = await said(url, `log --prefix h/ --rev ${revision}`);
    // Only ours knows when a key was changed.
    const date = name === 'ours' ? /^\d+ {2}20\d\d-\d\d-\d\dT[\d:.]+Z/gm : /^\d+/gm;
    expect(log.replace(date, '').split('\n')).toEqual([
      '  h/b  kept',
      '  h/a  red -> blue',
      '  h/b  kept -> (deleted)',
      '  h/c  new',
      '',
    ]);
    const diff = '~ h/a  red -> blue\n- h/b  kept\n+ h/c  new\n';
    expect(await said(url, `diff --prefix h/ --rev ${revision}`)).toBe(diff);
    await said(url, `restore --prefix h/ --rev ${revision}`);
    expect(await said(url, 'get --prefix h/')).toBe('h/a\nred\nh/b\nkept\n');
    expect(await said(url, `diff --prefix h/ --rev ${revision}`)).toBe('');
  });

  it.skipIf(isSkipped)('import --prune --atomic promotes a prefix in one revision', async () => {
    const [url, file] = [urls[name], join(workshop.dataDir(), 'staging.jsonl')];
    const lease = (await said(url, 'lease grant 300')).split(' ')[1] ?? '';
    for (const key of ['prod/a', 'prod/gone', 'prod2/a']) await put(url, key, 'old');
    for (const key of ['staging/a', 'staging/b']) await put(url, key, 'new');
    for (const key of ['prod/node', 'staging/other'])
      await said(url, `put ${key} up --lease ${lease}`);
    const before = Number(await currentRevision(url));
    const exported = await said(url, 'export --prefix staging/ --strip-prefix');
    const promote = `import ${file} --prefix prod/ --prune --atomic --keys-only`;
    const many = Array.from({ length: 128 }, (_, i) => `{"key":"k${i}","value":"v"}\n`);
    writeFileSync(file, exported + many.join(''));
    await expect(said(url, promote)).rejects.toThrow(/Error: .*ETCD_MAX_TXN_OPS/);
    writeFileSync(file, exported);
    expect(await said(url, `${promote} --dry-run`)).toBe('- prod/gone\n~ prod/a\n+ prod/b\n');
    await said(url, promote);
    expect(Number(await currentRevision(url))).toBe(before + 1);
    const values = async () => (await said(url, 'get --prefix prod')).trim().split('\n').join(' ');
    expect(await values()).toBe('prod/a new prod/b new prod/node up prod2/a old');
    await said(url, `undo ${before + 1} --prefix prod/`);
    expect(await values()).toBe('prod/a old prod/gone old prod/node up prod2/a old');
  });

  it.skipIf(isSkipped)('log lists many changes, also of one revision', async () => {
    const url = urls[name];
    // More than a page of ours. Etcd needs a minute for as many previous values.
    const length = name === 'ours' ? 5_000 : 500;
    const keys = Array.from({ length }, (_, i) => `many/${i + 1_000}`);
    const lines = keys.map((key) => JSON.stringify({ key, value: 'v' }));
    await said(url, 'import', lines.join('\n'));
    await said(url, 'del --prefix many/');
    const log = (await said(url, 'log --prefix many/ -w json')).trimEnd().split('\n');
    const changes = log.map((line) => JSON.parse(line));
    // The import has several transactions in flight, which take effect in any order.
    const puts = changes.splice(0, length).sort((a, b) => a.key.localeCompare(b.key));
    expect([...puts, ...changes]).toMatchObject([
      ...keys.map((key) => ({ type: 'put', key, value: 'v' })),
      ...keys.map((key) => ({ type: 'delete', key, previous: 'v' })),
    ]);
  });

  it.skipIf(isSkipped)(
    'export and import keep every byte, and write only differences',
    async () => {
      const url = urls[name];
      await said(url, 'put x/text \u202eé\n');
      await said(url, 'txn', '\nput x/bytes "\\xff\\x00"\n\n\n');
      for (let i = 0; i < 200; i++) await put(url, `x/many/${i}`, String(i));
      const lines = await said(url, 'export --prefix x/');
      expect(lines.split('\n')).toHaveLength(203);
      expect(lines).toContain('{"key":"x/bytes","value_base64":"/wA="}');
      await said(url, 'del --prefix x/');
      await said(url, 'import', lines);
      expect(await said(url, 'export --prefix x/')).toBe(lines);
      const before = await currentRevision(url);
      await said(url, 'import', lines);
      expect(await currentRevision(url)).toBe(before);
    },
  );

  it.skipIf(isSkipped)(
    'import gives a key that expires a lease, also one that exists',
    async () => {
      const url = urls[name];
      await put(url, 'timed', 'same');
      await said(
        url,
        'import',
        JSON.stringify([{ key: 'timed', value: 'same', expiration_ttl: 600 }]),
      );
      const [, id = '0'] = /"lease":(\d+)/.exec(await said(url, 'get timed -w json')) ?? [];
      expect(await said(url, `lease timetolive ${BigInt(id).toString(16)}`)).toContain('TTL(600s)');
    },
  );

  it.skipIf(isSkipped)('import writes nothing if a key is too large, and names it', async () => {
    const lines = Array.from(
      { length: 200 },
      (_, i) => `large/${i}=${'x'.repeat(i === 180 ? 1.6e6 : 1)}`,
    );
    const { code, errors } = await runEdgetcd(urls[name], ['import'], { input: lines.join('\n') });
    expect(code).not.toBe(0);
    expect(errors).toMatch(/"large\/180" in line 181 .*\n0 of 200 keys are written/);
    expect(await said(urls[name], 'get --prefix large/')).toBe('');
  });

  it.skipIf(isSkipped)('put --if-rev overwrites nobody', async () => {
    const url = urls[name];
    const revision = await put(url, 'guarded', '1');
    await said(url, `put guarded 2 --if-rev ${revision}`);
    const late = await runEdgetcd(url, ['put', 'guarded', '3', '--if-rev', String(revision)]);
    expect(late).toMatchObject({ code: 11, output: '' });
    expect(await said(url, 'get guarded --print-value-only')).toBe('2\n');
  });
});

it('--cluster names a cluster of the deployment, in front of a command and behind it', async () => {
  await said(urls.ours, '--cluster room put topic tea');
  expect(await said(urls.ours, 'get topic --cluster=room')).toBe('topic\ntea\n');
  expect(await said(urls.ours, 'get topic')).toBe('');
  const ids = ['endpoint status', 'endpoint status --cluster', 'endpoint status --cluster=room'];
  const [own, all, room] = await Promise.all(ids.map((line) => said(urls.ours, line)));
  const idOf = (text = ''): string => text.split(', ')[1] ?? '';
  expect(idOf(all)).toBe(idOf(own));
  expect(idOf(room)).not.toBe(idOf(own));
  expect(idOf(await said(urls.ours, '--cluster room endpoint status'))).toBe(idOf(room));
  // The switch has no name, so this would mean all members of the deployment.
  expect(await runEdgetcd(urls.ours, ['defrag', '--cluster', 'room'])).toMatchObject({
    code: 128,
    errors: expect.stringContaining('--cluster=<name>'),
  });
});

it('edit saves what the editor leaves, and keeps the lease', async () => {
  const lease = (await said(urls.ours, 'lease grant 300')).split(' ')[1] ?? '';
  await said(urls.ours, `put page red --lease ${lease}`);
  const environment = { EDITOR: 'sed -i s/red/blue/' };
  expect(await runEdgetcd(urls.ours, ['edit', 'page'], { environment })).toMatchObject({ code: 0 });
  expect(await said(urls.ours, 'get page --print-value-only')).toBe('blue\n');
  expect(await said(urls.ours, `lease timetolive ${lease} --keys`)).toContain('keys([page])');
});

it('log shows who made a change, and when', async () => {
  const run = (line: string, isTTY = false) =>
    runEdgetcd(urls.ours, [...line.split(' '), '--cluster=people'], { isTTY });
  const login = ' --user root:secret';
  await run('put a red');
  await run('user add root:secret');
  await run('user grant-role root root');
  expect(await run('auth enable')).toMatchObject({ code: 0 });
  await run(`put a blue${login}`);
  const shown = await run(`log a${login}`, true);
  expect(shown.output).toMatch(/^2 {2}\d+ s ago {2}red\n3 {2}\d+ s ago {2}root {2}red -> blue\n$/);
  const { output } = await run(`log a --rev 3 -w json${login}`);
  const { time, ...rest } = JSON.parse(output);
  const change = { revision: 3, user: 'root', type: 'put', key: 'a', value: 'blue' };
  expect(rest).toEqual({ ...change, previous: 'red' });
  expect(Math.abs(Date.now() - Date.parse(time))).toBeLessThan(60_000);
});

describe('on a terminal', () => {
  it('del asks before it deletes several keys, and says how to return', async () => {
    for (const key of ['t/1', 't/2']) await put(urls.ours, key, 'v');
    const args = ['del', '--prefix', 't/'];
    const no = await runEdgetcd(urls.ours, args, { isTTY: true, input: 'n\n' });
    expect(no).toMatchObject({ code: 1, output: '', errors: expect.stringContaining('2 keys?') });
    const yes = await runEdgetcd(urls.ours, args, { isTTY: true, input: 'y\n' });
    expect(yes).toMatchObject({ code: 0, output: '2\n' });
    const undo = must(/undo: edgetcd (undo .*)\n/.exec(yes.errors)?.[1], 'it says how');
    await said(urls.ours, undo);
    expect(await said(urls.ours, 'get --prefix t/ --count-only')).toBe('2\n');
  });

  it('no value controls it', async () => {
    await said(urls.ours, 'put escape \x1b]0;title\x07');
    const { output } = await runEdgetcd(urls.ours, ['get', 'escape'], { isTTY: true });
    expect(output).toBe('escape\n\\x1b]0;title\\x07\n');
  });
});

it('a write whose outcome is unknown says so, and a read does not', async () => {
  // Accepts requests, and never responds.
  const server = createServer(() => {});
  const url = await listening(server);
  const short = ['--command-timeout', '300ms'];
  const write = await runEdgetcd(url, ['put', 'a', '1', ...short]);
  expect(write).toMatchObject({ code: 12, errors: expect.stringContaining('outcome is unknown') });
  const read = await runEdgetcd(url, ['get', 'a', ...short]);
  expect(read).toMatchObject({ code: 1, errors: expect.not.stringContaining('unknown') });
  close(server);
});

describe('profiles', () => {
  it('a command uses the last login, which only its user can read', async () => {
    const environment = { XDG_CONFIG_HOME: workshop.dataDir() };
    const run = (...args: string[]) => runEdgetcd(null, args, { environment });
    await put(urls.ours, 'p', '1');
    expect((await run('login', urls.ours, '--as', 'one')).code).toBe(0);
    expect(await run('get', 'p')).toMatchObject({ output: 'p\n1\n' });
    expect((await run('login', urls.ours, '--as', 'two', '--read-only')).code).toBe(0);
    expect(await run('get', 'p')).toMatchObject({ code: 0, output: 'p\n1\n' });
    expect(await run('put', 'p', '2')).toMatchObject({ code: 13, output: '' });
    expect(await run('put', 'p', '2', '--profile', 'one')).toMatchObject({ code: 0 });
    const file = join(environment.XDG_CONFIG_HOME, 'edgetcd', 'profiles.json');
    expect(statSync(file).mode & 0o777).toBe(0o600);
    const { profiles } = JSON.parse(readFileSync(file, 'utf8')).projects[process.cwd()];
    expect(Object.keys(profiles)).toEqual(['one', 'two']);
  });

  it('sends no password to endpoints from elsewhere', async () => {
    const environment = { XDG_CONFIG_HOME: workshop.dataDir() };
    const login = ['login', urls.ours, '--as', 'one', '--user', 'ann:secret'];
    expect((await runEdgetcd(null, login, { environment })).code).toBe(0);
    const bodies: string[] = [];
    const server = createServer(async (request, response) => {
      for await (const chunk of request) bodies.push(String(chunk));
      response.end('{"header":{"revision":"1"}}');
    });
    const url = await listening(server);
    await runEdgetcd(url, ['get', 'a'], { environment });
    expect(bodies).toEqual(['{"key":"YQ=="}']);
    close(server);
  });
});

it('doctor and cost describe the cluster', async () => {
  await said(urls.ours, 'put a 1 --cluster billed');
  expect(await said(urls.ours, 'doctor')).toMatch(/^ok {4}127.*responds[\s\S]*the leader is/);
  const cost = await said(urls.ours, 'cost');
  expect(cost).toMatch(/these sums include \d+ named clusters?, with \$/);
  expect(cost).toMatch(/this month so far +\$\d[\s\S]*m1 (is awake|sleeps)[\s\S]*open now: /);
});
