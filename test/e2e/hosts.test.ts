import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { findProcess, sendSignal } from '../../src/node/supervisor/process.ts';
import { allowErrors } from '../support/error_logs.ts';
import { isInstalled } from '../support/node/installed.ts';
import { program } from '../support/node/program.ts';
import { get, put } from './client.ts';
import { eventually, freeFirstPort, Workshop } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';
import { Etcdctl, hasEtcdctl } from './etcdctl.ts';

/** What hosts do to a member: containers, cleaners, read-only and full disks, and hangups. */

const isLinux = process.platform === 'linux';
const OWN_MOUNTS = ['--user', '--map-root-user', '--mount'];
/** Some systems allow that to no user. */
const mayMount =
  spawnSync('unshare', [...OWN_MOUNTS, 'mount', '-t', 'tmpfs', 'tmpfs', '/tmp']).status === 0;

describe('a member', () => {
  const workshop = new Workshop();
  let [port, dataDir, url] = [0, '', ''];

  beforeEach(async () => {
    port = await freeFirstPort(1);
    dataDir = workshop.dataDir();
    url = `http://127.0.0.1:${port}`;
  });
  afterEach(() => workshop.clear());

  const start = () => [
    process.execPath,
    program,
    'start',
    '--size=1',
    `--port=${port}`,
    `--data-dir=${dataDir}`,
  ];

  test('keeps the commands of other containers out, even if its supervisor is killed', async () => {
    const first = await workshop.launch({ dataDir, port, size: 1 });
    const pid = first.memberPid('m1');
    await first.stop('SIGKILL');
    // Another container finds none of the pids in it.
    rmSync(join(dataDir, 'lock'));
    try {
      const second = workshop.run(['--data-dir', dataDir, '--port', String(port + 3)]);
      const file = join(workshop.dataDir(), 'saved');
      const saved = await runEdgetcd(null, ['snapshot', `--data-dir=${dataDir}`, file]);
      expect(await second.exited).toBe(1);
      for (const text of [second.output, saved.errors]) expect(text).toContain('is in use by');
    } finally {
      sendSignal(pid, 'SIGKILL');
    }
    await workshop.launch({ dataDir, port, size: 1 });
  });

  test.runIf(isLinux && hasEtcdctl)(
    'with TLS and a long path to its data needs no temporary directory',
    async () => {
      const TMPDIR = join(workshop.dataDir(), 'removed');
      dataDir = join(dataDir, 'long'.repeat(40));
      const flags = ['--auto-tls'];
      const cluster = await workshop.launch({ dataDir, port, size: 1, flags, env: { TMPDIR } });
      await cluster.killAndAwaitReturn('m1');
      const etcdctl = new Etcdctl([url.replace('http', 'https')]);
      const file = join(workshop.dataDir(), 'saved');
      await etcdctl.say(`--cacert=${dataDir}/fixtures/client/cert.pem`, 'snapshot', 'save', file);
      expect(statSync(file).size).toBeGreaterThan(0);
      expect(statSync(join(dataDir, '.sockets')).mode & 0o777).toBe(0o700);
      await cluster.stop();
      expect(readdirSync(dataDir)).not.toContain('.sockets');
    },
  );

  test.runIf(mayMount)('on a full disk names the cause, and starts again with room', async () => {
    allowErrors(/SQLITE_FULL|disk is full|"status":503/);
    const mounted = `mount -t tmpfs -o size=20m tmpfs ${dataDir} && exec "$@"`;
    const member = workshop.program('unshare', [
      ...OWN_MOUNTS,
      'sh',
      '-c',
      mounted,
      'sh',
      ...start(),
    ]);
    await member.waitFor(/is ready/, 40_000);
    await put(url, 'before', 'kept');
    const logs = `/proc/${member.pid}/root${dataDir}/logs`;
    expect(() => writeFileSync(logs, new Uint8Array(21 * 1024 * 1024))).toThrow('ENOSPC');
    await expect(put(url, 'during', 'x'.repeat(200_000))).rejects.toThrow();
    await member.waitFor(/does not serve: the disk of \S+ is full/, 30_000);
    await expect(put(url, 'during', 'x')).rejects.toThrow('is full');
    expect((await runEdgetcd(url, ['doctor'])).output).toContain('is full');
    if (hasEtcdctl) {
      const ran = await new Etcdctl([url]).run(['get', 'before']);
      expect(ran.errors).toContain('is full');
    }
    rmSync(logs);
    await member.waitFor(/is back/, 30_000);
    expect(await get(url, 'before')).toBe('kept');
  });

  test('outlives a hangup under nohup, as other commands do', async () => {
    // With the sockets of this process for its output, a command would be under a runner.
    const nohup = (words: readonly string[]) =>
      workshop.program('bash', ['-c', 'exec nohup "$@" > >(cat) 2>&1', 'bash', ...words]);
    const member = nohup(start());
    await member.waitFor(/is ready/, 40_000);
    const words = [process.execPath, program, 'watch', '--rev=1', `--endpoints=${url}`, 'key'];
    const watch = nohup(words);
    await put(url, 'key', 'before');
    await watch.waitFor(/before/, 30_000);
    for (const { pid } of [member, watch]) sendSignal(pid, 'SIGHUP');
    await put(url, 'key', 'after');
    await watch.waitFor(/after/, 30_000);
    expect(member.output).not.toContain('stopping');
  });

  test.runIf(isLinux)('lets a service manager send a hangup to a job under a lock', async () => {
    await workshop.program(process.execPath, start().slice(1)).waitFor(/is ready/, 40_000);
    const job = 'trap "echo reloads" HUP; echo begins; while :; do sleep 0.1; done';
    const words = [program, 'lock', `--endpoints=${url}`, 'job', '--', 'sh', '-c', job];
    const lock = workshop.program('setsid', [process.execPath, ...words]);
    await lock.waitFor(/begins/, 30_000);
    sendSignal(lock.pid, 'SIGHUP');
    await lock.waitFor(/reloads/, 30_000);
  });

  test.runIf(isLinux && isInstalled('script', '--version'))(
    'stops when its terminal closes',
    async () => {
      const terminal = workshop.program('script', [
        '-qfc',
        `exec ${start().join(' ')}`,
        '/dev/null',
      ]);
      await terminal.waitFor(/is ready/, 40_000);
      const pid = Number(readFileSync(join(dataDir, 'm1.pid'), 'utf8'));
      await terminal.stop('SIGKILL');
      const hasStopped = () => findProcess(pid) === null && !readdirSync(dataDir).includes('lock');
      await eventually('the member has stopped', 20_000, hasStopped);
    },
  );
});

test.runIf(isLinux && isInstalled('script', '--version')).each([
  ['node -e "$RUNNER"', true],
  ['setsid -w node -e "$RUNNER"', false],
  ['nohup node -e "$RUNNER" | cat', false],
  ['bash -c "$PIPES"', true],
  ['nohup bash -c "$PIPES" | cat', false],
  ['nohup node -e "$PROBE" | cat', false],
  [`JOB='nohup node -e "$PROBE"' node -e "$RUNNER"`, false],
  [`JOB='(sleep 0.5; exec nohup node -e "$PROBE") &' node -e "$RUNNER"`, false],
  [`JOB='cd . && A=1 nohup node -e "$PROBE" 2>&1' node -e "$RUNNER"`, false],
  [`SH=bash JOB='nohup node -e "$PROBE"' node -e "$RUNNER"`, false],
  [`SH=bash JOB='JOB=$PIPES nohup node -e "$RUNNER"' node -e "$RUNNER"`, false],
  [`JOB='exec nohup node -e "$PROBE" > $LOG 2>&1' node -e "$RUNNER"; cat $LOG; rm $LOG`, false],
  [`JOB='nohup true & node -e "$PROBE" nohup x' node -e "$RUNNER"`, true],
  [`node -e "$RUNNER" 'sh -c nohup other'`, true],
])('in a terminal, a hangup ends the command of %s: %s', (line, ends) => {
  const signals = new URL('../../src/node/common/signals.ts', import.meta.url);
  const hasTools = isInstalled('lsof', '-v') && isInstalled('ps', '--version');
  for (const platform of hasTools ? ['linux', 'darwin'] : ['linux']) {
    const env = {
      ...process.env,
      PROBE: `Object.defineProperty(process, 'platform', { value: '${platform}' });
        import('${signals}').then((it) => console.log('ends: ' + it.endsAtHangup))`,
      RUNNER: `child_process.spawn(process.env.SH, ['-c', process.env.JOB])
        .stdout.pipe(process.stdout)`,
      LOG: join(tmpdir(), `edgetcd-hangup-${process.pid}`),
      SH: 'sh',
      JOB: 'node -e "$PROBE"; :',
      PIPES: 'node -e "$PROBE" < /dev/null 2> >(cat) | cat',
    };
    const { stdout } = spawnSync('script', ['-qc', line, '/dev/null'], { env, encoding: 'utf8' });
    expect(stdout, platform).toContain(`ends: ${ends}`);
  }
});
