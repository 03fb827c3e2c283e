import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { Profile } from '../../src/cli/logins/login.ts';
import { type Scope, writeProfiles } from '../../src/cli/logins/profiles.ts';
import { runHere, scratchDirectory } from '../support/cli/run.ts';
import { builtModule } from '../support/testing/build.ts';

/** A folder that may borrow two logins for one cluster. */

const { createCluster } = await builtModule();
const OPERATOR = 'the-secret-of-the-operator-0123456789abcdef';

/** A cluster in which ann may only read. */
async function start() {
  const variables = { EDGETCD_OPERATOR_TOKEN: OPERATOR, EDGETCD_CLUSTERS: 'on' };
  const cluster = await createCluster({ members: 1, variables });
  const server = createServer(async (request, out) => {
    const { method, headers, url } = request;
    const init = { method, headers, body: (await text(request)) || null } as RequestInit;
    const reply = await cluster.binding.fetch(`http://etcd${url}`, init);
    const bytes = Buffer.from(await reply.arrayBuffer());
    out.writeHead(reply.status, Object.fromEntries(reply.headers)).end(bytes);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close().closeAllConnections();
    return cluster.close();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const lines = ['user add root:root', 'user add ann:ann', 'role add r', 'user grant-role ann r'];
  for (const line of [...lines, 'role grant-permission r read key', 'auth enable']) {
    expect(await runHere([...line.split(' '), '--endpoints', url])).toMatchObject({ code: 0 });
  }
  const tokenOf = async (name: string): Promise<string> => {
    const init = { method: 'POST', body: JSON.stringify({ name, password: name }) };
    return JSON.parse(await (await fetch(`${url}/v3/auth/authenticate`, init)).text()).token;
  };
  return { url, ann: await tokenOf('ann'), root: await tokenOf('root') };
}

/** Saves each login in a project of its own. @returns the exit code of a line outside of them */
function borrowing(url: string, ...logins: readonly Partial<Profile>[]) {
  const home = scratchDirectory();
  const environment = { XDG_CONFIG_HOME: home };
  const scopes = logins.map((login, order): [string, Scope] => {
    const folder = join(home, `${order}`);
    mkdirSync(folder);
    writeFileSync(join(folder, 'wrangler.toml'), `name = "w${order}"`);
    const profiles = { prod: { endpoints: [url], ...login } };
    return [folder, { current: 'prod', profiles, stamps: { prod: { order } } }];
  });
  writeProfiles(environment, new Map(scopes));
  const cwd = vi.spyOn(process, 'cwd').mockReturnValue(home);
  onTestFinished(() => cwd.mockRestore());
  return async (line: string) => (await runHere(line.split(' '), { environment })).code;
}

it('a later token gives a command no more rights while the first is valid', async () => {
  const { url, ann, root } = await start();
  const run = borrowing(url, { token: ann }, { token: root });
  expect([await run('get key'), await run('put key 1')]).toEqual([0, 13]);
  expect(await run(`put key 1 --token ${root}`)).toBe(0);
});

it('a token that has expired gives way to the next login', async () => {
  const { url, ann, root } = await start();
  const expired = { token: 'expired.1' };
  const jwt = { token: `head.${btoa(JSON.stringify({ username: 'ann' }))}.signature` };
  for (const [code, ...logins] of [
    [0, expired, { token: root }],
    [0, jwt, { token: root }],
    [0, expired, { user: 'root', password: 'root' }],
    [13, expired, { token: ann }, { token: root }],
    [13, { ...expired, read_only: true }, { token: root }],
  ] as const) {
    const run = borrowing(url, ...logins);
    expect([await run('get key'), await run('put key 1')]).toEqual([0, code]);
  }
  expect(await borrowing(url, expired, { token: root })('get key --token expired.1')).toBe(13);
});

it('a password gives way to the next login only if it is rejected, or its command fails', async () => {
  const { url } = await start();
  for (const [code, first] of [
    [0, { user: 'deleted', password: 'ann' }],
    [0, { user: 'ann', password: 'changed' }],
    [13, { user: 'ann', password: 'ann' }],
    [0, { user: 'ann', password_command: 'echo changed' }],
    [0, { user: 'ann', password_command: 'exit 1' }],
    [13, { user: 'ann', password_command: 'echo ann' }],
  ] as const) {
    const run = borrowing(url, first, { user: 'root', password: 'root' });
    expect([await run('get key'), await run('put key 1')]).toEqual([0, code]);
  }
});

it('a user who interrupts the password command gets no later login', async () => {
  const { url } = await start();
  const first = { user: 'ann', password_command: 'exit 130' };
  expect(await borrowing(url, first, { user: 'root', password: 'root' })('put key 1')).toBe(1);
});

it('login --as keeps a login whose password command fails for a while', async () => {
  const { url } = await start();
  const file = join(scratchDirectory(), 'password.js');
  const first = { user: 'ann', password_command: `"${process.execPath}" "${file}"` };
  const run = borrowing(url, first, { user: 'root', password: 'root' });
  expect(await run('login --as prod')).toBe(0);
  writeFileSync(file, 'console.log("ann")');
  expect(await run('put key 1')).toBe(13);
});

it('a password command runs once', async () => {
  const { url } = await start();
  const runs = join(scratchDirectory(), 'runs');
  const first = { user: 'ann', password_command: `echo run>> "${runs}" && echo ann` };
  const run = borrowing(url, first, { user: 'root', password: 'root' });
  expect([await run('get key'), await run(`snapshot save ${runs}.db`)]).toEqual([0, 13]);
  expect(readFileSync(runs, 'utf8').match(/run/g)).toHaveLength(2);
});

it("a deleted user's commands do not go on with root's earlier login", async () => {
  const { url } = await start();
  const run = borrowing(url, { user: 'root', password: 'root' }, { user: 'gone', password: 'p' });
  expect(await run('put key 1')).toBe(13);
});

it("logout takes back the last login, and leaves a project's limited one", async () => {
  const { url } = await start();
  const run = borrowing(url, { user: 'ann', password: 'ann' });
  // The folder becomes the root of the project's repository.
  execFileSync('git', ['init', '-q', process.cwd()]);
  expect(await run(`login ${url} --as prod --user root:root`)).toBe(0);
  expect([await run('logout prod'), await run('get key'), await run('put key 1')]).toEqual([
    0, 0, 13,
  ]);
});

it('login --as selects no token that has expired', async () => {
  const { url, root } = await start();
  const run = borrowing(url, { token: 'expired.1' }, { token: root });
  expect([await run('login --as prod'), await run('put key 1')]).toEqual([0, 0]);
});

it("the operator's commands take the first secret that is valid", async () => {
  const { url, ann } = await start();
  for (const tokens of [
    ['replaced', OPERATOR],
    [OPERATOR, ann],
  ]) {
    const run = borrowing(url, ...tokens.map((token) => ({ token })));
    const snapshot = `snapshot ${join(scratchDirectory(), 'a.db')}`;
    expect([await run('cluster list'), await run(snapshot)]).toEqual([0, 0]);
  }
});

it.each(['', ' --here'])(
  "a rejected token of login%s gives way to no earlier user's",
  async (here) => {
    const { url, ann, root } = await start();
    const run = borrowing(url, { token: root });
    execFileSync('git', ['init', '-q', process.cwd()]);
    expect(await run(`login ${url} --as job --token ${ann}${here}`)).toBe(0);
    expect([await run('get key'), await run('put key 1')]).toEqual([0, 13]);
    expect(await run('user delete ann --user root:root')).toBe(0);
    expect(await run('put key 1')).toBe(13);
  },
);
