import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findProcess } from '../../src/node/supervisor/process.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { call, encode, put, scan } from './client.ts';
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
import { plain } from './etcdctl_pair.ts';

/** Commands of `edgetcd` that run until a signal, or run other programs. */

const workshop = new Workshop();
const started: StartedProgram[] = [];
let cluster: RunningCluster;
let url: string;

beforeAll(async () => {
  const port = await freeFirstPort(1);
  cluster = await workshop.launch({ dataDir: workshop.dataDir(), port, size: 1 });
  url = must(cluster.endpoints[0], 'a member');
}, 60_000);

afterAll(async () => {
  await Promise.all(started.map((each) => each.stop('SIGKILL')));
  await workshop.clear();
});

function edgetcd(...args: string[]): StartedProgram {
  const program = new StartedCommand([...args], { ETCDCTL_ENDPOINTS: url }, 'edgetcd');
  started.push(program);
  return program;
}

/** The same command line of etcdctl. */
function etcdctl(...args: string[]): StartedProgram {
  return workshop.program('etcdctl', ['--endpoints', url, ...args]);
}

/** Without the log of etcdctl, and the names of locks. */
function comparable(output: string): string {
  return plain(output.replace(/^\{"level".*\n/gm, '').replace(/^(one|two)\//m, ''));
}

/** The output of both programs is the same, once both have completed it. */
async function alike(programs: readonly StartedProgram[], end: RegExp): Promise<void> {
  await Promise.all(programs.map((each) => each.waitFor(end, 30_000)));
  const [theirs, ours] = programs.map(({ output }) => comparable(output));
  expect(ours).toBe(theirs);
  await Promise.all(programs.map((each) => each.stop('SIGINT')));
}

describe('edgetcd watch', () => {
  it.skipIf(!hasEtcdctl)('prints what etcdctl prints', async () => {
    const from = await put(url, 'w/a', '1');
    await put(url, 'w/a', '2');
    await call(url, '/v3/kv/deleterange', { key: encode('w/a') });
    await put(url, 'w/end', '3');
    const args = ['watch', 'w/', '--prefix', '--prev-kv', '--rev', String(from), '-w'];
    const formats = ['simple', 'json', 'fields'];
    const pairs = formats.map((format) => [etcdctl(...args, format), edgetcd(...args, format)]);
    for (const pair of pairs) await alike(pair, /w\/end[\s\S]*\n.*\n|dy9lbmQ=.*\n/);
  });

  it('continues after a crash of the member, without a gap or a repetition', async () => {
    const first = await put(url, 'x/0', 'before');
    const watch = edgetcd('watch', 'x/', '--prefix', '--rev', String(first));
    await watch.waitFor(/before/, 30_000);
    await cluster.killAndAwaitReturn('m1');
    for (const i of [1, 2, 3]) {
      await eventually(`put ${i}`, 20_000, () =>
        put(url, `x/${i}`, 'after').then(Boolean, () => false),
      );
    }
    await watch.waitFor(/x\/3\nafter/, 30_000);
    const expected = [0, 1, 2, 3].map((i) => `PUT\nx/${i}\n${i === 0 ? 'before' : 'after'}\n`);
    expect(watch.output).toBe(expected.join(''));
  });
});

describe('edgetcd lock', () => {
  it.skipIf(!hasEtcdctl)('prints what etcdctl prints, as elect does', async () => {
    await alike([etcdctl('lock', 'one'), edgetcd('lock', 'two')], /\n/);
    await alike([etcdctl('elect', 'one', 'me'), edgetcd('elect', 'two', 'me')], /me\n/);
  });

  it('runs a command with a fencing token, and exits as it does', async () => {
    const run = edgetcd(
      'lock',
      'job',
      '--',
      'sh',
      '-c',
      'echo token $EDGETCD_FENCING_TOKEN; exit 7',
    );
    expect(await run.exited).toBe(7);
    expect(run.output).toMatch(/^token \d+\n$/);
    expect((await scan(url, 'job/')).kvs).toEqual([]);
  });

  it('passes signals on, and releases the lock', async () => {
    const run = edgetcd(
      'lock',
      'job',
      '--',
      'sh',
      '-c',
      'trap "exit 9" TERM; echo on; sleep 60 & wait',
    );
    await run.waitFor(/on/, 30_000);
    expect(await run.stop('SIGTERM')).toBe(9);
    expect((await scan(url, 'job/')).kvs).toEqual([]);
  });

  it.each([
    ['the lock', ['lock', '--ttl', '3', 'taken']],
    ['the leadership', ['elect', 'taken', 'ann']],
  ])('reports that %s is lost when its key is deleted', async (what, words) => {
    const run = edgetcd(...words);
    await run.waitFor(/taken\//, 30_000);
    await call(url, '/v3/kv/deleterange', { key_utf8: 'taken/', prefix: true });
    expect(await run.exited).toBe(14);
    expect(run.output).toMatch(new RegExp(`${what} was lost: the key taken/\\w+ was deleted`));
  });

  it('takes the command along when it is killed, but not what a finished one has left', async () => {
    const pidOf = async (name: string, end: string) => {
      const run = edgetcd(
        'lock',
        name,
        '--',
        'sh',
        '-c',
        `sleep 60 >&- 2>&- & echo pid $!; ${end}`,
      );
      await run.waitFor(/pid \d+\n/, 30_000);
      return { run, pid: Number(/pid (\d+)/.exec(run.output)?.[1]) };
    };
    const [finished, killed] = await Promise.all([pidOf('finished', ''), pidOf('killed', 'wait')]);
    expect(await finished.run.exited).toBe(0);
    await killed.run.stop('SIGKILL');
    await eventually('the job has ended', 10_000, () => findProcess(killed.pid) === null);
    expect(findProcess(finished.pid)).not.toBe(null);
    process.kill(finished.pid);
  });

  it('gives up at once or after a time, without running the command', async () => {
    const holder = edgetcd('lock', 'cron');
    await holder.waitFor(/cron\//, 30_000);
    const tried = async (...flags: string[]) =>
      (await runEdgetcd(url, ['lock', ...flags, 'cron', '--', 'sh', '-c', 'exit 7'])).code;
    const patient = tried('--wait=2m');
    for (const flag of ['--no-wait', '--wait=0', '--wait=0.3', '--wait=300ms']) {
      expect(await tried(flag)).toBe(15);
    }
    for (const flag of ['--wait=soon', '--wait=-1s', '--wait='])
      expect(await tried(flag)).toBe(128);
    await eventually(
      'two in the queue',
      10_000,
      async () => (await scan(url, 'cron/')).kvs.length === 2,
    );
    await holder.stop();
    expect(await patient).toBe(7);
    expect([await tried('--no-wait'), await tried('--wait=1ms')]).toEqual([7, 7]);
  });

  it('ends the command and what it has started when the lock is lost', async () => {
    const script = 'sh -c "trap \\"\\" TERM; echo pid \\$\\$; while :; do sleep 0.1; done" & wait';
    const run = edgetcd('lock', '--ttl', '2', 'job', '--', 'sh', '-c', script);
    await run.waitFor(/pid \d+\n/, 30_000);
    const { leases } = await call(url, '/v3/lease/leases', {});
    for (const { ID } of leases as { ID: string }[]) await call(url, '/v3/lease/revoke', { ID });
    expect(await run.exited).toBe(14);
    expect(run.output).toContain('the lock was lost');
    const pid = Number(/pid (\d+)/.exec(run.output)?.[1]);
    await eventually('the last process has ended', 10_000, () => !isRunning(pid));
  });
});

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
