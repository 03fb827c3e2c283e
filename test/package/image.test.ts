import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { memberUrl } from '../../src/node/supervisor/worker_bindings.ts';
import { type Environment, Host } from '../e2e/host.ts';
import { freePorts } from '../e2e/real_etcd.ts';
import { read, root } from '../manual/markdown.ts';
import {
  argumentsOf,
  lastStage,
  readDockerfile,
  variablesOf,
} from '../self_hosting/docker_file.ts';

/**
 * Carries out the last stage of the Dockerfile in a folder, and runs commands there as an engine
 * would, but with addresses and directories of this machine.
 */

const folder = mkdtempSync(join(tmpdir(), 'edgetcd-image-'));
const bin = join(folder, 'usr/local/bin');
const [clientPort = 0, peerPort = 0] = await freePorts(2, 28_300);
const url = memberUrl(clientPort);

function placed(text: string): string {
  return text
    .replace(/(?<=^|[ =])\/(?=opt\/|usr\/local\/|var\/lib\/|etcd-data)/g, `${folder}/`)
    .replaceAll('http://0.0.0.0:2379', url)
    .replaceAll('http://0.0.0.0:2380', memberUrl(peerPort));
}

const stage = lastStage(readDockerfile(placed(read('Dockerfile'))));
const [workdir = ''] = argumentsOf(stage, 'WORKDIR');
const wordsOf = (name: string): string[] => JSON.parse(argumentsOf(stage, name)[0] ?? '[]');
const IMAGE: Environment = {
  ...variablesOf(stage),
  HOME: folder,
  PATH: `${bin}:${dirname(process.execPath)}:/usr/bin:/bin`,
  ETCDCTL_ENDPOINTS: url,
  ETCDCTL_COMMAND_TIMEOUT: '60s',
};

beforeAll(() => {
  const node = (...args: string[]) => execFileSync(process.execPath, args, { cwd: root });
  // `.ci/run` builds the package once, because other suites read dist meanwhile.
  if (process.env['PACKAGE_TARBALL'] === undefined) node('src/build/build.mjs');
  node('src/build/image.mjs', workdir);
  mkdirSync(bin, { recursive: true });
  for (const line of argumentsOf(stage, 'RUN').filter((each) => !each.includes('apt-get'))) {
    execFileSync('sh', ['-c', line.replaceAll(/ -[og] node/g, '')]);
  }
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Like `docker exec`, which has no entrypoint. This machine's own etcd is not in the image. */
function exec(line: string, variables: Environment = {}) {
  const [program = '', ...args] = placed(line).split(' ');
  const options = { cwd: workdir, env: { ...IMAGE, ...variables }, encoding: 'utf8' } as const;
  return spawnSync(join(bin, program), args, options);
}

/** Like `docker run`. An empty command is the image's own. Resolves once the member is ready. */
async function run(
  command: string,
  variables: Environment = {},
  directory = workdir,
): Promise<Host> {
  const line = [...wordsOf('ENTRYPOINT'), ...(command ? [placed(command)] : wordsOf('CMD'))];
  const member = new Host(line.join(' '), { ...IMAGE, ...variables }, url, folder, directory);
  onTestFinished(() => member.kill());
  member.start();
  await member.waitFor(/is ready/, 120_000);
  return member;
}

const FLAGS =
  '--data-dir=/etcd-data --listen-client-urls http://0.0.0.0:2379 ' +
  `--advertise-client-urls ${url} --listen-peer-urls http://0.0.0.0:2380`;

test('each form of the command starts a member, which has the keys of the earlier ones', async () => {
  const forms: readonly (readonly [string, string, Environment?])[] = [
    ['path', `/usr/local/bin/etcd ${FLAGS}`],
    ['name', `etcd ${FLAGS}`],
    ['flags', FLAGS],
    ['one-dash', FLAGS.replaceAll('--', '-')],
    ['variables', '', { ETCD_DATA_DIR: placed('/etcd-data') }],
    ['npm', 'npm run member -- --data-dir /etcd-data'],
  ];
  for (const [i, [name, command, variables]] of forms.entries()) {
    const member = await run(command, variables);
    expect(exec(`etcdctl put form/${i} ${name}`).stdout, name).toBe('OK\n');
    const { stdout } = exec('etcdctl get form/ --prefix --print-value-only');
    expect(stdout.trim().split('\n')).toEqual(forms.slice(0, i + 1).map(([each]) => each));
    expect(await member.stop(), name).toBe(0);
  }
});

test('a member without settings uses the volume, and downloads nothing in any working directory', async () => {
  await run('', { npm_config_offline: 'true' }, folder);
  const [volume = ''] = argumentsOf(stage, 'VOLUME');
  expect(existsSync(join(volume, 'separate.json'))).toBe(true);
  expect(exec('edgetcd-entrypoint etcdctl member list').stdout).toContain('started, default');
  expect(exec('etcd --version').stdout).toMatch(/^edgetcd .*, compatible with etcd/);
});

test('`npx edgetcd`, which the messages name, runs the command without an installation', () => {
  const variables = { npm_config_prefix: dirname(bin), npm_config_offline: 'true' };
  const { stdout } = exec('edgetcd-entrypoint npx edgetcd member --help', variables);
  expect(stdout).toContain('--data-dir');
  expect(existsSync(join(folder, '.npm/_npx'))).toBe(false);
});

test.each([
  ['is not writable', 0o555, ''],
  ['is not readable', 0o000, ''],
  ['cannot be created', 0o555, '/below'],
  ['has files of another user', 0o777, ''],
])('a volume that %s names the owner that it needs', (_, mode, below) => {
  const volume = mkdtempSync(join(folder, 'volume-'));
  writeFileSync(join(volume, 'cluster.json'), '', { mode: 0o000 });
  chmodSync(folder, 0o755);
  chmodSync(volume, mode);
  onTestFinished(() => chmodSync(volume, 0o700));
  // Root may write anywhere, so the member gives root up, as the image does.
  const isRoot = process.getuid?.() === 0;
  const asNode = '--import=data:text/javascript,process.setgid(1000);process.setuid(1000)';
  const owner = isRoot ? '1000:1000' : `${process.getuid?.()}:${process.getgid?.()}`;
  const { status, stderr } = exec(`etcd --data-dir ${volume}${below}`, {
    NODE_OPTIONS: isRoot ? asNode : '',
  });
  expect([status, stderr]).toEqual([1, expect.stringContaining(`chown -R ${owner} ${volume}`)]);
});
