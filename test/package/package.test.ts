import { spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { must } from '../../src/shared/lib/assert.ts';
import { get, put } from '../e2e/client.ts';
import { eventually, freeFirstPort, StartedProgram } from '../e2e/cluster.ts';
import { hasEtcdctl } from '../e2e/etcdctl.ts';
import { withoutEtcd } from '../e2e/real_etcd.ts';
import { blocksOf, read } from '../manual/markdown.ts';
import { inProduction } from '../manual/production.ts';
import { Account } from './account.ts';
import { BETTER_AUTH, checkBetterAuth } from './better_auth.ts';
import { useEtcdctlAtDev } from './etcdctl_at_dev.ts';
import { checkMoveFromKv, MOVE_TIMEOUT_MS } from './move_from_kv.ts';
import { Owner } from './owner.ts';
import { followProduction, withJsonc } from './production.ts';
import { checkRecordsInWorkers, checkRecordsOnEtcd } from './records.ts';
import {
  createProject,
  followQuickStart,
  GIT_URL,
  goToProduction,
  ownerOf,
  recoverLostWorker,
  tryLocally,
  upgradeToProject,
} from './standalone.ts';
import { SYMPTOMS } from './symptoms.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const workshop = mkdtempSync(join(tmpdir(), 'edgetcd-package-'));
afterAll(() => rmSync(workshop, { recursive: true, force: true }));

/** Runs a command as a user does, and returns its output. @throws Error if it fails */
function run(directory: string, command: string, ...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(command, args, {
    cwd: directory,
    encoding: 'utf8',
    // The tests run under npm themselves, whose variables a new shell would not have.
    env: { ...withoutNpm(process.env), NO_COLOR: '1' },
  });
  if (status === 0) return stdout;
  throw new Error(`${command} ${args.join(' ')}: exit code ${status}\n${stdout}\n${stderr}`);
}

function withoutNpm(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const isOfNpm = (name: string): boolean => /^npm_(?!config_)/.test(name) || name === 'NODE_ENV';
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !isOfNpm(name)));
}

/** Makes a new directory, with the package and nothing else. */
function install(name: string, spec: string): string {
  const directory = join(workshop, name);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'package.json'), '{ "private": true }');
  run(directory, 'npm', 'install', '--no-audit', '--no-fund', spec);
  return directory;
}

const KEYV_SUITE = ['@keyv/test-suite@2.1.2', 'keyv@5.6.0'];

/** The options by which TypeScript resolves packages. */
const RESOLUTIONS = [
  ['--module', 'esnext', '--moduleResolution', 'bundler'],
  ['--module', 'node16', '--moduleResolution', 'node16'],
  ['--module', 'nodenext', '--moduleResolution', 'nodenext'],
];

let tarball = '';
beforeAll(() => {
  const checkout = join(workshop, 'edgetcd');
  mkdirSync(checkout);
  // `.ci/run` packs it once, because other suites read dist meanwhile.
  const packed = process.env['PACKAGE_TARBALL'];
  if (packed === undefined) run(root, 'npm', 'pack', '--silent', '--pack-destination', checkout);
  else cpSync(packed, join(checkout, basename(packed)));
  tarball = join(checkout, ...readdirSync(checkout));
});

describe('the package from a tarball', () => packageSuite('from a tarball', () => tarball));
describe('the package from a git repository', { tags: ['nightly'] }, () =>
  packageSuite('from a git repository', () => `git+file://${root}`),
);

function packageSuite(source: string, specOf: () => string): void {
  let directory = '';
  beforeAll(() => {
    directory = install(source.replaceAll(' ', '-'), specOf());
  });
  const edgetcd = (...args: string[]) => run(directory, 'npx', 'edgetcd', ...args);
  // Not by npx, which does not pass all signals on.
  const start = (...args: string[]) =>
    new StartedProgram(join(directory, 'node_modules', '.bin', 'edgetcd'), args, {}, directory);

  it('brings no other package', () => {
    const names = readdirSync(join(directory, 'node_modules'));
    expect(names.filter((name) => !name.startsWith('.'))).toEqual(['edgetcd']);
  });

  it('names its build, in the program and in the Worker', () => {
    const [, id] = /^edgetcd version: [\d.]+\+([\da-f]{8})$/m.exec(edgetcd('version')) ?? [];
    const worker = join(directory, 'node_modules', 'edgetcd', 'dist', 'index.js');
    expect(readFileSync(worker, 'utf8')).toContain(must(id, 'the version has an id'));
  });

  it("serves a Worker with the guide's binding, and no visitor, with a root password", async () => {
    const dist = 'node_modules/edgetcd/dist';
    await using site = inProduction({
      project: directory,
      script: `${dist}/index.js`,
      toml: `${dist}/wrangler.toml`,
      page: 'docs/guide/client.md',
    });
    expect(await site.text('http://app/')).toBe('visit 1');
    await eventually('a visitor must log in', 20_000, async () =>
      (await site.text('http://store/v3/keys/visits')).includes('user name is empty'),
    );
    expect(await site.text('http://app/')).toBe('visit 2');
  });

  it('contains the manual', () => {
    const files = (parent: string) => readdirSync(join(parent, 'docs'), { recursive: true }).sort();
    expect(files(join(directory, 'node_modules', 'edgetcd'))).toEqual(files(root));
  });

  it('has adapters that work on the client, and are no part of it', () => {
    const script = `
      import { EtcdKV } from 'edgetcd/kv';
      import { KeyvEdgetcd } from 'edgetcd/keyv';
      import { createCluster } from 'edgetcd/testing';
      const cluster = await createCluster({ members: 1 });
      await new EtcdKV(cluster.client()).put('a', 'b', { expirationTtl: 60 });
      console.log(await new KeyvEdgetcd(cluster.client()).get('a'));
      await cluster.close();
    `;
    const file = join(directory, 'adapters.mjs');
    writeFileSync(file, script);
    expect(run(directory, 'node', file)).toBe('b\n');
    const types = ['--lib', 'es2023,dom', '--allowJs', '--checkJs', '--strict', '--noEmit'];
    const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
    run(directory, 'node', tsc, ...types, '--module', 'nodenext', file);
    rmSync(file);
    const built = (name: string) =>
      readFileSync(join(directory, 'node_modules', 'edgetcd', 'dist', name), 'utf8');
    for (const name of ['client/index.js', 'index.js']) expect(built(name)).not.toContain('Keyv');
    for (const name of ['kv', 'keyv'])
      expect(built(`client/adapters/${name}.js`)).not.toMatch(/^import/m);
  });

  it("passes Keyv's own suite", () => {
    const project = join(workshop, `keyv-${source.replaceAll(' ', '-')}`);
    mkdirSync(project);
    writeFileSync(join(project, 'package.json'), '{ "private": true }');
    // The suite depends on a package that it never imports, and whose script compiles C.
    run(project, 'npm', 'install', '--ignore-scripts', '--no-audit', '--no-fund', ...KEYV_SUITE);
    const installed = join('node_modules', 'edgetcd');
    cpSync(join(directory, installed), join(project, installed), { recursive: true });
    cpSync(new URL('keyv_suite.mjs', import.meta.url), join(project, 'keyv.test.mjs'));
    const output = run(project, 'npx', 'vitest', 'run', '--testTimeout', '60000');
    expect(output).toMatch(/Tests +\d+ passed/);
  });

  it('starts a cluster that serves at each endpoint', async () => {
    const port = await freeFirstPort();
    const cluster = start('start', '--port', String(port), '--data-dir', 'd');
    // The table of the members follows line by line.
    await cluster.waitFor(/is ready([\s\S]*?:\d+ +\d){3}/, 120_000);
    const urls = cluster.output.match(/http:\/\/127\.0\.0\.1:\d+(?= +\d)/g) ?? [];
    expect(urls).toHaveLength(3);
    for (const url of urls) await put(url, url, 'value');
    expect(await Promise.all(urls.map((url) => get(url, url)))).toEqual(urls.map(() => 'value'));
    const [url = ''] = urls;
    expect(edgetcd('--endpoints', url, 'get', url, '--print-value-only')).toBe('value\n');
    expect(await (await fetch(`${url}/console/`)).text()).toContain('<title>edgetcd</title>');
    await cluster.stop('SIGINT');
  });

  it('serves the console by itself, and in a deployment of its own', async () => {
    const server = start('console');
    await server.waitFor(/console\/\n/, 20_000);
    const [url = ''] = /http:\S+/.exec(server.output) ?? [];
    expect(await (await fetch(url)).text()).toContain('<title>edgetcd</title>');
    await server.stop('SIGINT');
    const port = String(await freeFirstPort());
    const deployment = start('dev', '--port', port, '--inspector-port', '0');
    await deployment.waitFor(/Ready on/, 120_000);
    const { status, headers } = await fetch(`http://127.0.0.1:${port}/console/`);
    expect([status, headers.get('referrer-policy')]).toEqual([200, 'no-referrer']);
    await deployment.stop('SIGINT');
  });

  it('creates a project whose test and types pass', () => {
    edgetcd('init', '--yes');
    run(directory, 'npm', 'install', '--no-audit', '--no-fund', 'hono', '@types/node');
    cpSync(join(root, 'examples'), join(directory, 'examples'), {
      recursive: true,
      // The project of this test is the same.
      filter: (path) => !path.includes('starter'),
    });
    const output = run(directory, 'npm', 'test');
    expect(output).toMatch(/Test Files .*7 passed/);
    for (const resolution of RESOLUTIONS) run(directory, 'npx', 'tsc', ...resolution);
    for (const example of readdirSync(join(directory, 'examples'))) {
      run(directory, 'npx', 'tsc', '-p', join('examples', example));
    }
  });

  it('builds the deployment, and serves it locally', async () => {
    expect(edgetcd('deploy', '--dry-run', '--outdir', 'out')).toMatch(/env\.MEMBER \(EtcdMember\)/);
    expect(readFileSync(join(directory, 'out/index.js'), 'utf8')).toContain('import("./edgetcd-');
    const port = String(await freeFirstPort());
    const server = start('dev', '--port', port, '--inspector-port', '0');
    await server.waitFor(/Ready on/, 120_000);
    await eventually('a visit is counted', 20_000, async () => {
      const response = await fetch(`http://127.0.0.1:${port}/a`);
      return response.ok && must((await response.json()) as { visits: number }, 'JSON').visits > 0;
    });
    await server.stop('SIGINT');
    const stored = readdirSync(join(directory, '.wrangler/state/v3'));
    expect(stored).toContain('do');
    expect(stored).not.toContain('observability');
  });
}

it.each([
  ['npm', 'npm@12'],
  ['pnpm', 'pnpm@12'],
  ['Yarn', '@yarnpkg/cli-dist@4'],
  ['Bun', 'bun@1'],
])('%s installs the package as the manual says', { tags: ['nightly'] }, (name, spec) => {
  const row = new RegExp(`^\\| ${name} \\| \`(.*?)\``, 'm').exec(read('docs/guide/embedding.md'));
  const [command = '', ...args] = must(row?.[1], 'the manual has a command').split(' ');
  const manager = join(install(`manager-${name}`, spec), 'node_modules', '.bin', command);
  const directory = mkdtempSync(join(workshop, 'app-'));
  writeFileSync(join(directory, 'package.json'), '{ "scripts": { "check": "edgetcd version" } }');
  cpSync(tarball, join(directory, basename(tarball)));
  run(directory, manager, ...args);
  expect(run(directory, manager, 'run', 'check')).toContain('API version');
  if (name !== 'pnpm') return;
  // Wrangler cannot keep the modules of a linked package apart.
  run(directory, manager, 'exec', 'edgetcd', 'init', '--yes');
  const bin = join('node_modules', '.bin', 'edgetcd');
  expect(run(directory, bin, 'deploy', '--dry-run')).not.toContain('edgetcd-');
});

it('is the secondary storage of Better Auth, as the guide says', async () => {
  const project = install('better-auth', tarball);
  run(project, 'npm', 'install', '--no-audit', '--no-fund', BETTER_AUTH);
  await checkBetterAuth(project);
});

describe('edgetcd/records', () => {
  let project = '';
  beforeAll(() => {
    project = install('records', tarball);
  });

  it('runs in Workers', () => checkRecordsInWorkers(project));
  it.skipIf(withoutEtcd)('runs against etcd', () => checkRecordsOnEtcd(project));
});

it('moves an app from Workers KV under traffic, and back', { timeout: MOVE_TIMEOUT_MS }, () =>
  checkMoveFromKv(install('move', tarball)),
);

describe('the standalone Worker', { timeout: 900_000 }, () => {
  const shell = withoutNpm(process.env);
  /** The last release whose package could give this Worker no wrangler file. */
  const WITHOUT_INIT = '7df9c5f';

  /** A copy, because a deploy builds in it. @param files prints them as a tar archive */
  function checkout(name: string, files: string): string {
    const directory = join(workshop, name);
    mkdirSync(directory, { recursive: true });
    run(root, 'sh', '-ec', `${files} | tar -x -C "$0"`, directory);
    symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
    return directory;
  }

  async function fromEmptyFolder(name: string, spec: string): Promise<void> {
    const project = join(workshop, name, 'my-store');
    mkdirSync(project, { recursive: true });
    await followQuickStart(await ownerOf(project, shell), spec);
  }

  it('follows its quick start from a tarball', () => fromEmptyFolder('packed', tarball));
  it('follows its quick start from a git URL', { tags: ['nightly'] }, () =>
    fromEmptyFolder('cloned', published()),
  );

  it('goes from an empty folder to production', async () => {
    const owner = await ownerOf(install('standalone/my-worker', tarball), shell);
    await createProject(owner);
    expect(await owner.run('npx edgetcd init')).toContain('has everything it needs');
    await tryLocally(owner, join(owner.project, 'node_modules/.bin/edgetcd'), 'dev');
    await goToProduction(owner);
  });

  it.skipIf(!hasEtcdctl)('serves etcdctl by dev --grpc-port', async () => {
    const owner = await ownerOf(install('etcdctl/my-worker', tarball), shell);
    await createProject(owner);
    await useEtcdctlAtDev(owner);
  });

  it('goes there from a checkout, and survives its loss', { tags: ['nightly'] }, async () => {
    const files = 'git ls-files -z | tar -c --null -T -';
    const owner = await ownerOf(checkout('own/my-worker', files), shell);
    await tryLocally(owner, process.execPath, 'src/node/bootstrap.mjs', 'dev');
    await goToProduction(owner);
    await recoverLostWorker(owner);
  });

  it('keeps the data and the logins of 0.9.0', { tags: ['nightly'] }, async () => {
    const release = checkout('release', `git archive ${WITHOUT_INIT}`);
    const packed = join(release, run(release, 'npm', 'pack', '--silent').trim());
    await upgradeToProject(await ownerOf(install('upgrade/my-worker', packed), shell), tarball);
  });
});

const COMMIT = 'git add -A; git -c user.name=owner -c user.email=owner@example.com commit -qm next';
const repository = join(workshop, 'package');

/**
 * Stands in for the manual's git URL. It has the built package: other tests cover the build.
 * @returns its URL
 */
function published(): string {
  const unpack = 'tar xzf "$0"; cd package; npm pkg delete scripts devDependencies';
  const script = `${unpack}; git init -q; ${COMMIT}`;
  if (!existsSync(repository)) run(workshop, 'sh', '-ec', script, tarball);
  return `git+file://${repository}`;
}

/** Commits another build to the repository. @returns the id of that build */
function publishNextBuild(id: string): string {
  const next = [...id].reverse().join('');
  run(repository, 'sh', '-ec', `git grep -l ${id} | xargs sed -i s/${id}/${next}/g; ${COMMIT}`);
  return next;
}

describe("the quick start's user", () => {
  const project = join(workshop, 'my-worker');
  let owner: Owner;
  let source = '';
  beforeAll(async () => {
    mkdirSync(project);
    const account = new Account(project, await freeFirstPort());
    owner = new Owner(project, account, withoutNpm(process.env));
  });
  afterAll(() => owner.account.close());

  it.each(['quick-start', 'quick-start-standalone'])(
    'runs no npx after a failed install: %s',
    (page) => {
      const [first] = blocksOf(read(`docs/${page}.md`));
      const script = `npm() { echo failed; false; }; npx() { echo npx; }\n${first?.code}true`;
      expect(run(project, 'bash', '-c', script)).toBe('failed\n');
    },
  );

  it('follows it as written, and its Worker serves another one in production', async () => {
    const page = 'docs/quick-start.md';
    let server: StartedProgram | undefined;
    try {
      for (const block of blocksOf(read(page).replace(GIT_URL, published()))) {
        const { streams } = block.directives;
        if (block.code.includes('edgetcd deploy')) await server?.stop('SIGINT');
        if (streams === undefined) {
          await owner.follow(block);
          continue;
        }
        const port = String(await freeFirstPort(1));
        const [, program = '', ...args] = `${block.code} --port ${port} --inspector-port 0`.split(
          /\s+/,
        );
        server = new StartedProgram(join(project, 'node_modules/.bin', program), args, {}, project);
        await server.waitFor(/Ready on/, 120_000);
        expect(await (await fetch(`http://127.0.0.1:${port}`)).text()).toBe(streams);
        await server.waitFor(/GET \/ 200/, 20_000);
        // Wrangler may warn before it is ready, and a member if the machine is slow.
        expect(server.output.split('Ready on')[1]).not.toMatch(/(WARNING|ERROR)(?!.* took \d+ ms)/);
        expect(
          await owner.run(
            'npx edgetcd snapshot local.db && cd src && ../node_modules/.bin/edgetcd ls',
          ),
        ).toContain('visits');
      }
    } finally {
      await server?.stop('SIGINT');
    }
    source = readFileSync(join(project, 'src/index.ts'), 'utf8');
    expect(await owner.visit()).toBe(1);
    expect((await owner.atRoute('/v3/keys/visits')).status).toBe(403);
    writeFileSync(join(project, 'built/joined.js'), owner.account.live.script);
    await using site = inProduction({
      project,
      script: 'built/joined.js',
      toml: 'wrangler.toml',
      page,
    });
    expect(await site.text('http://store/')).toBe('visit 1');
    expect(await site.text('http://app/')).toBe('visit 2');
  });

  it('copies the files of the pages on records, and their types pass', () => {
    const folder = join(project, 'src', 'records');
    const client = "declare const etcd: import('edgetcd/client').Etcd;\n";
    mkdirSync(join(folder, 'node_modules'), { recursive: true });
    symlinkSync(join(root, 'node_modules', 'zod'), join(folder, 'node_modules', 'zod'));
    const pages = read('docs/guide/records.md') + read('docs/guide/records-many.md');
    for (const { code, directives, line } of blocksOf(pages)) {
      const { file } = directives;
      writeFileSync(join(folder, file ?? `use${line}.ts`), file ? code : client + code);
    }
    run(project, 'npx', 'tsc');
    rmSync(folder, { recursive: true });
  });

  it('installs it from a fresh clone of its own repository', () => {
    const clone = join(workshop, 'elsewhere', 'clone');
    run(project, 'sh', '-ec', `git init -q; ${COMMIT}; git clone -q . "$0"; rm -rf .git`, clone);
    run(clone, 'npm', 'ci', '--no-audit', '--no-fund', '--omit=dev');
    expect(run(clone, 'npx', 'edgetcd', 'version')).toContain('API version');
  });

  it('goes to production as written, and upgrades the package', async () => {
    const [, id = ''] = /\+(\w{8})$/m.exec(await owner.run('npx edgetcd version')) ?? [];
    const next = publishNextBuild(id);
    const output = await followProduction(owner, withoutNpm(process.env));
    expect(output).toMatch(
      new RegExp(`members run edgetcd \\S+${id}\\n.*members run edgetcd \\S+${next}\\n`, 's'),
    );
    expect(await owner.visit()).toBe(2);
  }, 900_000);

  it('goes to production with a wrangler.jsonc', {
    tags: ['nightly'],
    timeout: 900_000,
  }, async () => {
    const copy = withJsonc(project, join(workshop, 'jsonc', 'my-worker'));
    const account = new Account(copy, await freeFirstPort());
    onTestFinished(() => account.close());
    const other = new Owner(copy, account, withoutNpm(process.env));
    await other.run('npx edgetcd deploy');
    expect(await other.visit()).toBe(1);
    await followProduction(other, withoutNpm(process.env));
  });

  const sections = read('docs/operation/recovery.md').split(/^## /m).slice(1);
  const titleOf = (section: string) => section.slice(0, section.indexOf('\n'));

  it('finds each symptom of this test in the manual, and no other', () => {
    expect(sections.map(titleOf)).toEqual(Object.keys(SYMPTOMS));
  });

  it.each(sections.map((section) => [titleOf(section), section]))(
    'recovers as written: %s',
    async (title, section) => {
      const files = readdirSync(project);
      await must(SYMPTOMS[title], 'the test knows the symptom')(owner, async (variables) => {
        let output = '';
        for (const block of blocksOf(section)) output += await owner.follow(block, variables);
        return output;
      });
      expect(readFileSync(join(project, 'src/index.ts'), 'utf8')).toBe(source);
      expect(readdirSync(project)).toEqual(files);
    },
  );
});
