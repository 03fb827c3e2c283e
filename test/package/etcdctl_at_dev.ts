import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { readCost } from '../../src/browse/cost.ts';
import { Etcd } from '../../src/client/index.ts';
import { eventually, freeFirstPort, StartedProgram } from '../e2e/cluster.ts';
import type { Owner } from './owner.ts';

/** etcd's own etcdctl calls the standalone Worker under `dev --grpc-port`. Nothing is repeated. */

const PASSWORD = 'my-password';
const WAIT_MS = 60_000;
const TTL_SECONDS = 5;
/** A cluster falls asleep after five seconds, and the runtime evicts its objects ten later. */
const IDLE_MS = 18_000;

interface Dev {
  readonly server: StartedProgram;
  /** A client of wrangler's own port. */
  readonly etcd: Etcd;
  start(...args: string[]): StartedProgram;
  /** The output of a command, which must succeed. */
  say(...args: string[]): Promise<string>;
}

export async function useEtcdctlAtDev(owner: Owner): Promise<void> {
  writeFileSync(join(owner.project, '.dev.vars'), `ETCD_ROOT_PASSWORD=${PASSWORD}\n`);
  const port = await freeFirstPort();
  const endpoint = `http://127.0.0.1:${port + 1}`;
  const flags = ['--port', `${port}`, '--grpc-port', `${port + 1}`, '--inspector-port', '0'];
  const program = join(owner.project, 'node_modules/.bin/edgetcd');
  const server = new StartedProgram(program, ['dev', ...flags], {}, owner.project);
  onTestFinished(async () => void (await server.stop('SIGINT')));
  await server.waitFor(new RegExp(`gRPC is ready: etcdctl --endpoints ${endpoint}`), 120_000);
  const auth = { username: 'root', password: PASSWORD };
  using etcd = new Etcd({ endpoints: [`http://127.0.0.1:${port}`], auth, timeoutMs: WAIT_MS });
  const target = ['--endpoints', endpoint, '--user', `root:${PASSWORD}`];
  const start = (...args: string[]) => {
    // The first call creates the members, which takes longer on a busy machine.
    const patience = ['--dial-timeout=30s', '--command-timeout=30s'];
    const etcdctl = new StartedProgram('etcdctl', [...target, ...patience, ...args]);
    onTestFinished(async () => void (await etcdctl.stop('SIGKILL')));
    return etcdctl;
  };
  const say = async (...args: string[]) => {
    const etcdctl = start(...args);
    expect(await etcdctl.exited, etcdctl.output).toBe(0);
    return etcdctl.output;
  };
  const dev = { server, etcd, start, say };

  expect(await say('put', 'color', 'blue')).toBe('OK\n');
  const members = await say('member', 'list');
  expect(members.match(new RegExp(`started, m\\d, do://m\\d, ${endpoint},`, 'g'))).toHaveLength(3);
  expect(await say('endpoint', 'status')).toContain(endpoint);
  await Promise.all([lockBeyondItsTtl(dev), elect(dev)]);
  const report = await owner.run(
    `npx edgetcd doctor --grpc --silence 1s --command-timeout 30s ${target.join(' ')}`,
  );
  expect(report).toContain('a cancel reaches the member');
  await watchAcrossRestarts(dev, join(owner.project, 'wrangler.toml'));
}

async function lockBeyondItsTtl({ start }: Dev): Promise<void> {
  const lock = () => start('lock', `--ttl=${TTL_SECONDS}`, 'job');
  const first = lock();
  await first.waitFor(/^job\/\w+$/m, WAIT_MS);
  const second = lock();
  await sleep(2.5 * TTL_SECONDS * 1_000);
  expect([first.running, second.running, second.output]).toEqual([true, true, '']);
  expect(await first.stop('SIGINT')).toBe(0);
  await second.waitFor(/^job\/\w+$/m, WAIT_MS);
  expect(await second.stop('SIGINT')).toBe(0);
}

async function elect({ start }: Dev): Promise<void> {
  const ann = start('elect', 'boss', 'ann');
  await ann.waitFor(/^ann$/m, WAIT_MS);
  const [listener, bob] = [start('elect', '--listen', 'boss'), start('elect', 'boss', 'bob')];
  await listener.waitFor(/^ann$/m, WAIT_MS);
  expect(bob.output).toBe('');
  expect(await ann.stop('SIGINT')).toBe(0);
  for (const each of [bob, listener]) await each.waitFor(/^bob$/m, WAIT_MS);
  await listener.stop('SIGINT');
  expect(await bob.stop('SIGINT')).toBe(0);
}

async function watchAcrossRestarts(dev: Dev, configuration: string): Promise<void> {
  const { server, etcd, start, say } = dev;
  const { revision } = await etcd.put('before', '');
  const watch = start('watch', '--prefix', 'event/', `--rev=${revision}`);
  await say('put', 'event/first', '');
  await watch.waitFor(/event\/first/, WAIT_MS);

  // Only a member that is in memory counts its leases, and a scrape wakes none.
  await eventually('the members are evicted', 6 * IDLE_MS, async () => {
    await sleep(IDLE_MS);
    return readCost(await etcd.maintenance.metrics()).leases === null;
  });
  await say('put', 'event/evicted', '');
  await watch.waitFor(/event\/evicted/, WAIT_MS);

  // Wrangler deploys an edited configuration at once. Writes go on before, during and after that.
  const outputBefore = server.output.length;
  const text = readFileSync(configuration, 'utf8');
  writeFileSync(configuration, text.replace(/^(ETCD_ELECTION_TIMEOUT = )"\d+"/m, '$1"1100"'));
  let count = 0;
  await eventually('the Worker is deployed', WAIT_MS, async () => {
    // The keys show below whether a failed write has taken effect.
    await etcd.put(`event/${count++}`, '').catch(() => null);
    return server.output.includes('updated and ready', outputBefore);
  });
  // The watch has yet to resume.
  await etcd.put('event/deployed', '');
  await say('put', 'event/last', '');
  await watch.waitFor(/event\/last/, WAIT_MS);

  const stored = await say('get', '--prefix', 'event/', '--keys-only', '--sort-by=MODIFY');
  const keysIn = (output: string) => output.match(/^event\/\w+$/gm);
  expect(keysIn(watch.output)).toEqual(keysIn(stored));
}
