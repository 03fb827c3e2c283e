import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { expect, onTestFinished } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { freeFirstPort, StartedProgram } from '../e2e/cluster.ts';
import { type Block, blocksOf, read, sectionOf } from '../manual/markdown.ts';
import { isWorker } from '../manual/reader.ts';
import { Account } from './account.ts';
import { Owner } from './owner.ts';

/** The owner of a standalone Worker follows the manual. */

const PASSWORD = 'the-password-of-root';
const AS_ROOT = { authorization: `Basic ${btoa(`root:${PASSWORD}`)}` };
const HTTP = read('docs/guide/http.md');
const PRODUCTION = read('docs/operation/production.md');
const QUICK_START = read('docs/quick-start-standalone.md');

/** Where the quick starts install the package from. */
export const GIT_URL = 'git+https://git.example/edgetcd.git';

export async function ownerOf(project: string, shell: NodeJS.ProcessEnv): Promise<Owner> {
  const account = new Account(project, await freeFirstPort());
  onTestFinished(() => account.close());
  return new Owner(project, account, shell);
}

/** With the default of three members, which the quick start does not take. */
export async function createProject(owner: Owner): Promise<void> {
  expect(await owner.run('npx edgetcd init --standalone')).toContain('create  wrangler.toml');
}

/** Follows the quick start in an empty folder. @param spec takes the place of its git URL */
export async function followQuickStart(owner: Owner, spec: string): Promise<void> {
  const port = await freeFirstPort();
  const local = `http://127.0.0.1:${port}`;
  const page = QUICK_START.replace(GIT_URL, spec).replaceAll('http://localhost:8787', local);
  const colorAt = async (url: string, headers = {}) =>
    (await fetch(`${url}/v3/keys/color`, { headers })).text();
  await followPage(owner, sectionOf(page, 'Install'));
  const running = sectionOf(page, 'Run it with a password');
  const [password, dev] = blocksOf(running) as [Block, Block];
  await owner.follow(password);
  const [, program = '', ...args] = `${dev.code} --port ${port} --inspector-port 0`.split(/\s+/);
  const bin = join(owner.project, 'node_modules/.bin', program);
  const server = new StartedProgram(bin, args, {}, owner.project);
  try {
    await server.waitFor(new RegExp(must(dev.directives.streams, 'it keeps running')), 120_000);
    await followPage(owner, sectionOf(page, 'Call it'));
    expect(await colorAt(local)).toContain('user name is empty');
    expect(await (await fetch(`${local}/console/`)).text()).toContain('<title>edgetcd</title>');
  } finally {
    await server.stop('SIGINT');
  }
  await deploy(owner);
  // The deployed store has a password and data of its own.
  expect(await colorAt(owner.account.url)).toContain('user name is empty');
  expect(await colorAt(owner.account.url, AS_ROOT)).toContain('the key does not exist');
  await callOverHttp(owner, owner.account.url);
}

/** Puts three members into three locations, and calls them on this machine with a password. */
export async function tryLocally(owner: Owner, program: string, ...args: string[]): Promise<void> {
  const path = join(owner.project, 'wrangler.toml');
  writeFileSync(path, readFileSync(path, 'utf8').replace(/^# (?=ETCD_LOCATION_HINTS)/m, ''));
  writeFileSync(join(owner.project, '.dev.vars'), `ETCD_ROOT_PASSWORD=${PASSWORD}\n`);
  const port = await freeFirstPort();
  const flags = ['--port', `${port}`, '--inspector-port', '0'];
  const server = new StartedProgram(program, [...args, ...flags], {}, owner.project);
  try {
    await server.waitFor(/Ready on/, 120_000);
    await callOverHttp(owner, `http://127.0.0.1:${port}`);
    const members = await owner.run(
      `npx edgetcd member list --endpoints 127.0.0.1:${port} --user root:${PASSWORD}`,
    );
    expect(members.match(/do:\/\/m\d/g)).toHaveLength(3);
    expect(server.output).toContain('ETCD_LOCATION_HINTS ("m1=weur,m2=enam,m3=wnam")');
  } finally {
    await server.stop('SIGINT');
  }
}

/** Creates the user of Call it over HTTP, and runs the page's calls in this process. */
async function callOverHttp(owner: Owner, ETCD_URL: string): Promise<void> {
  const [user, , client, ...examples] = blocksOf(HTTP.slice(0, HTTP.indexOf('## Test your app')));
  const created = await owner.follow(must(user, 'a block creates the user'), {
    ETCD_URL,
    ETCD_ROOT_PASSWORD: PASSWORD,
  });
  const env = { ETCD_URL, ETCD_PASSWORD: /ETCD_PASSWORD=(\w+)/.exec(created)?.[1] };
  expect(examples).not.toEqual([]);
  for (const { code, directives } of examples) {
    const worker = isWorker(code)
      ? code.replace(/^import .*/, '')
      : `export default { async fetch(request, env) {
          const [{ call, send }, lines] = [connect(env), []];
          const console = { log: (...values) => lines.push(values.join(' ')) };
          ${code}
          return new Response(lines.join());
        } };`;
    const script = transformSync(`${client?.code}${worker}`, { loader: 'ts' }).code;
    const app = await import(
      /* @vite-ignore */ `data:text/javascript,${encodeURIComponent(script)}`
    );
    expect(await (await app.default.fetch(null, env)).text(), code).toContain(directives.prints);
  }
}

/** Deploys as the quick start says, and gives the password to each command that asks for it. */
async function deploy(owner: Owner): Promise<void> {
  for (const block of blocksOf(sectionOf(QUICK_START, 'Deploy it'))) {
    const code = `{\n${block.code}} <<< ${PASSWORD}`;
    await owner.follow({ ...block, code }, { ETCDCTL_PASSWORD: PASSWORD });
  }
}

async function followPage(owner: Owner, page: string): Promise<void> {
  for (const block of blocksOf(page)) await owner.follow(block);
}

/** Deploys, and follows Going to production through the backup, the rehearsal and the checks. */
export async function goToProduction(owner: Owner): Promise<void> {
  await deploy(owner);
  await callOverHttp(owner, owner.account.url);
  await owner.run(`curl -f -u root:${PASSWORD} -X PUT -d 1 ${owner.account.url}/v3/keys/visits`);
  await followPage(owner, PRODUCTION);
  const thorough = /`(npx edgetcd doctor --thorough.*?)`/.exec(PRODUCTION)?.[1];
  await owner.run(must(thorough, 'the page has the command'));
  const statusAt = async (path: string) =>
    (await fetch(`${owner.account.url}${path}/v3/keys/visits`, { headers: AS_ROOT })).status;
  expect([await statusAt(''), await statusAt('/edgetcd')]).toEqual([200, 401]);
}

/** After the loss of the Worker, the users come back from the backup with their passwords. */
export async function recoverLostWorker(owner: Owner): Promise<void> {
  await owner.backupOf(await owner.put('orders/1', 'paid'));
  await owner.account.delete();
  await followPage(owner, sectionOf(read('docs/operation/recovery.md'), 'The Worker is lost'));
  const asRoot = `--endpoints ${owner.account.url} --user root:${PASSWORD}`;
  expect(await owner.run(`npx edgetcd get orders/1 ${asRoot}`)).toContain('paid');
}

/** The folder has an earlier release and no wrangler file. It gets the tarball, and the file. */
export async function upgradeToProject(owner: Owner, tarball: string): Promise<void> {
  await deploy(owner);
  const login = `npx edgetcd login ${owner.account.url} --user root:${PASSWORD}`;
  await owner.run(`${login} --as lent; ${login} --as root --here`);
  await owner.put('visits', '7');
  const profiles = await owner.run('npx edgetcd profiles');
  await owner.run(`npm install --no-audit --no-fund ${tarball}`);
  await createProject(owner);
  await owner.run('npx edgetcd deploy && npx edgetcd doctor');
  const visits = async (...flags: string[]) => {
    const outputs = flags.map((flag) => owner.get('visits', flag));
    expect(await Promise.all(outputs)).toEqual(flags.map(() => '7'));
  };
  expect(await owner.run('npx edgetcd profiles')).toBe(profiles);
  await visits('', '--profile lent');
  await followPage(owner, PRODUCTION);
  await visits('', '--profile lent', '--profile root');
  expect(await owner.run('npx edgetcd profiles')).toContain(`root  ${owner.account.url}  user`);
}
