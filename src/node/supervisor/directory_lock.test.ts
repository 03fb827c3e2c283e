import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { isInstalled } from '../../../test/support/node/installed.ts';
import { must } from '../../shared/lib/assert.ts';
import { DATABASES } from './data_directory.ts';
import { DirectoryLock } from './directory_lock.ts';
import { findProcess, isAlive, killNow, type ProcessId } from './process.ts';

describe('DirectoryLock', () => {
  let directory = '';
  let children: ChildProcess[] = [];

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'edgetcd-lock-'));
  });
  afterEach(() => {
    for (const child of children) child.kill('SIGKILL');
    children = [];
    rmSync(directory, { recursive: true, force: true });
  });

  const path = () => join(directory, 'lock');
  const self = (): ProcessId => must(findProcess(process.pid), 'we run');
  const sleeper = async (): Promise<ProcessId> => {
    const child = spawn('sleep', ['60']);
    children.push(child);
    await once(child, 'spawn');
    return must(findProcess(must(child.pid, 'spawned')), 'the child runs');
  };
  const writeLock = (supervisor: ProcessId, members: Record<string, ProcessId> = {}) =>
    writeFileSync(path(), JSON.stringify({ supervisor, members }));

  const warnings: string[] = [];
  const acquire = async (): Promise<DirectoryLock> => {
    warnings.length = 0;
    return await DirectoryLock.acquire(directory, { warning: (text) => warnings.push(text) });
  };
  const reading = () => DirectoryLock.whileReading(directory, () => undefined);
  /** What a process in another container writes: this one cannot find its pid. */
  const UNSEEN = { pid: 1, started: 'in another namespace' };
  const expectInUseElsewhere = () =>
    Promise.all(
      [acquire(), reading()].map((tried) => expect(tried).rejects.toThrow('another container')),
    );

  test('keeps other processes out until its release', async () => {
    const lock = await acquire();
    expect(warnings).toEqual([]);
    await expect(acquire()).rejects.toThrow(`in use by process ${process.pid}`);
    await expect(reading()).rejects.toThrow(`in use by process ${process.pid}`);
    lock.release();
    await reading();
    (await acquire()).release();
    expect(readdirSync(directory)).toEqual([]);
  });

  test('keeps other containers out until the last process that has it dies', async () => {
    const lock = await acquire();
    const member = spawn('sleep', ['60'], {
      stdio: ['ignore', 'ignore', 'ignore', lock.descriptor],
    });
    children.push(member);
    lock.release();
    writeLock(UNSEEN);
    await expectInUseElsewhere();
    expect(readLock(path())).toMatchObject({ supervisor: UNSEEN });
    member.kill('SIGKILL');
    (await acquire()).release();
  });

  test.runIf(process.platform === 'linux' && isInstalled('perl', '-v'))(
    'notices a member of an earlier release in another container by its open database',
    async () => {
      mkdirSync(join(directory, 'm1', DATABASES), { recursive: true });
      // The shared lock that SQLite keeps.
      const script = `open F, '+>', $ARGV[0]; fcntl F, 6, my $lock = pack 'x32' or die; warn; sleep 60`;
      const member = spawn('perl', ['-e', script, join(directory, 'm1', DATABASES, 'a.sqlite')]);
      children.push(member);
      await once(member.stderr, 'data');
      writeLock(UNSEEN);
      await expectInUseElsewhere();
      member.kill('SIGKILL');
      (await acquire()).release();
    },
  );

  test('a member recorded after the release does not restore the lock', async () => {
    const lock = await acquire();
    lock.release();
    lock.setMember('m1', process.pid);
    expect(existsSync(path())).toBe(false);
  });

  test('of a dead process passes to the next one, which kills its members', async () => {
    const [supervisor, alive, dead] = [await sleeper(), await sleeper(), await sleeper()];
    writeLock(supervisor, { m1: alive, m2: dead });
    await expect(acquire()).rejects.toThrow(`in use by process ${supervisor.pid}`);
    expect(await killNow(supervisor, 2_000)).toBe(true);
    expect(await killNow(dead, 2_000)).toBe(true);
    await expect(reading()).rejects.toThrow(`in use by process ${alive.pid}`);
    (await acquire()).release();
    expect(warnings).toEqual([expect.stringContaining(`killing process ${alive.pid}`)]);
    expect(isAlive(alive)).toBe(false);
  });

  test.each([
    [
      'another program has the pid of the owner',
      () => {
        const reused = { pid: process.pid, started: 'long ago' };
        writeLock(reused, { m1: reused });
      },
    ],
    ['its file is incomplete', () => writeFileSync(path(), '{"superv')],
  ])('is free if %s', async (_, prepare) => {
    prepare();
    (await acquire()).release();
    expect(warnings).toEqual([]);
  });

  test('records members for the next supervisor', async () => {
    const member = await sleeper();
    const lock = await acquire();
    lock.setMember('m1', member.pid);
    lock.setMember('m2', process.pid);
    lock.setMember('m2', null);
    // The lock as a killed supervisor leaves it, read by a later process.
    const content = must(readLock(path()), 'the lock is there');
    expect(content).toEqual({ supervisor: self(), members: { m1: member } });
    lock.release();
  });

  test('isAlive is false for a zombie', async () => {
    const id = await sleeper();
    process.kill(id.pid, 'SIGKILL');
    expect(await killNow(id, 2_000)).toBe(true);
    expect(isAlive(id)).toBe(false);
  });
});

function readLock(path: string): unknown {
  return JSON.parse(readFileSync(path, 'utf8'));
}
