import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { fromBinary, fromJson, toBinary } from '@bufbuild/protobuf';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { Etcd3, type IKeyValue, type Watcher } from 'etcd3';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { Counter } from '../../src/shared/api/gen/counter_pb.ts';
import { grpcProxyLimits } from '../../src/shared/config/node/bridge.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { isInstalled } from '../support/node/installed.ts';
import { program } from '../support/node/program.ts';
import { call } from './client.ts';
import { eventually, freeFirstPort, type RunningCluster, Workshop } from './cluster.ts';
import { runEdgetcd } from './edgetcd.ts';
import { Etcdctl, hasEtcd, hasEtcdctl } from './etcdctl.ts';
import { freePorts } from './real_etcd.ts';

/** gRPC with independent clients and tools. */

const workshop = new Workshop();
const children = new Set<ChildProcess>();
let cluster: RunningCluster;
let client: Etcd3;

beforeAll(async () => {
  const dataDir = workshop.dataDir();
  cluster = await workshop.launch({ dataDir, port: await freeFirstPort() });
  client = new Etcd3({ hosts: [...cluster.endpoints] });
}, 60_000);
afterEach(async () => {
  await Promise.all([...children].map(end));
});
afterAll(async () => {
  client?.close();
  await workshop.clear();
}, 30_000);

function start(command: string, args: readonly string[]): ChildProcess {
  const child = spawn(command, args, { stdio: 'ignore' });
  children.add(child);
  return child;
}

async function end(child: ChildProcess): Promise<void> {
  children.delete(child);
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill('SIGKILL');
  await once(child, 'exit');
}

/** Starts `npm run grpc-proxy` on a port, in front of all members. */
async function startProxy(port: number): Promise<ChildProcess> {
  const endpoints = cluster.endpoints.join(',');
  const flags = ['--endpoints', endpoints, '--listen', `127.0.0.1:${port}`];
  const child = start(process.execPath, [program, 'grpc-proxy', ...flags]);
  await eventually('the bridge is up', 20_000, () => isUp(`http://127.0.0.1:${port}/health`));
  return child;
}

async function isUp(url: string): Promise<boolean> {
  return fetch(url).then(
    ({ ok }) => ok,
    () => false,
  );
}

/** Records the events of an etcd3 watcher, as `key=revision`. */
function note(watcher: Watcher): string[] {
  const events: string[] = [];
  watcher.on('put', ({ key, mod_revision }: IKeyValue) => events.push(`${key}=${mod_revision}`));
  return events;
}

/**
 * An isolation level of etcd3's software transactional memory (a `const enum`, which cannot be
 * imported). The stricter default reports a conflict in every transaction, with etcd as well.
 */
const SERIALIZABLE = 1;

it('an idempotency key counts once by gRPC, by the fast path and by `edgetcd incr`', async () => {
  const [first = '', second = '', third = ''] = cluster.endpoints;
  const { input, output } = Counter.method.increment;
  const grpc = new Client(new URL(first).host, credentials.createInsecure());
  const byGrpc = (more: Record<string, string> = {}) =>
    new Promise((resolve) => {
      const metadata = Metadata.fromHttp2Headers({ 'idempotency-key': 'once', ...more });
      const request = Buffer.from(toBinary(input, fromJson(input, { key: btoa('n'), by: '-2' })));
      const decode = (bytes: Buffer) => fromBinary(output, bytes).value;
      const path = '/edgetcd.Counter/Increment';
      grpc.makeUnaryRequest(path, Buffer.from, decode, request, metadata, (error, value) =>
        resolve(error?.code ?? value),
      );
    });
  expect(await byGrpc()).toBe(-2n);
  expect(await byGrpc({ 'idempotency-since': '1' })).toBe(-2n);
  expect(await byGrpc({ 'idempotency-since': 'now' })).toBe(3);
  grpc.close();
  const body = '{"key_utf8":"n","by":"-2"}';
  const init = { method: 'POST', body, headers: { 'idempotency-key': 'once' } };
  const response = await fetch(`${second}/v3/kv/increment`, init);
  expect(await response.json()).toMatchObject({ value: '-2' });
  const incr = (flags: string) => runEdgetcd(third, `incr n --by -2 ${flags}`.split(' '));
  expect(await incr('--idempotency-key once')).toMatchObject({ code: 0, output: '-2\n' });
  expect(await incr('--min -3')).toMatchObject({
    errors: expect.stringContaining('below its min'),
  });
  expect((await incr('-w json')).output).toContain('"value":-4');
});

describe('the npm client etcd3', () => {
  it('puts, gets and deletes', async () => {
    await client.put('e/1').value('one');
    await client.put('e/2').value('two');
    expect(await client.get('e/1').string()).toBe('one');
    expect(await client.getAll().prefix('e/').strings()).toEqual({ 'e/1': 'one', 'e/2': 'two' });
    expect(await client.getAll().prefix('e/').count()).toBe(2);
    await client.delete().key('e/1');
    expect(await client.get('e/1')).toBeNull();
  });

  it('compares and sets', async () => {
    const create = () =>
      client.if('e/new', 'Create', '==', 0).then(client.put('e/new').value('mine')).commit();
    expect((await create()).succeeded).toBe(true);
    expect((await create()).succeeded).toBe(false);
  });

  it('watches continuously', async () => {
    const watcher = await client.watch().prefix('w/').create();
    const events = note(watcher);
    const { header } = await client.put('w/1').value('1');
    const { header: later } = await client.put('w/2').value('2');
    await eventually('two events', 20_000, () => events.length === 2);
    expect(events).toEqual([`w/1=${header.revision}`, `w/2=${later.revision}`]);
    await watcher.cancel();
    const past = await client.watch().prefix('w/').startRevision(header.revision).create();
    const again = note(past);
    await eventually('the same events', 20_000, () => again.length === 2);
    expect(again).toEqual(events);
    await past.cancel();
  });

  it('keeps leases alive and lets them expire', async () => {
    const lease = client.lease(4);
    await lease.put('l/1').value('held');
    await sleep(6_000);
    expect(await client.get('l/1').string()).toBe('held');
    await lease.revoke();
    expect(await client.get('l/1').string()).toBeNull();
  });

  it('locks', async () => {
    let inside = 0;
    const work = async () => {
      expect(++inside).toBe(1);
      await sleep(50);
      inside--;
    };
    const lock = async (): Promise<void> => {
      const held = client.lock('lock').ttl(10);
      for (;;) {
        try {
          return await held.do(work);
        } catch (error) {
          if (!(error instanceof Error && /Failed to acquire/.test(error.message))) throw error;
          await sleep(20);
        }
      }
    };
    await Promise.all([lock(), lock(), lock()]);
  });

  it('elects', async () => {
    const election = client.election('e/lection', 5);
    const campaign = election.campaign('first');
    await once(campaign, 'elected');
    expect(await election.leader()).toBe('first');
    const observer = await election.observe();
    if (observer.leader() === undefined) await once(observer, 'change');
    expect(observer.leader()).toBe('first');
    await observer.cancel();
    await campaign.resign();
    expect(await election.leader()).toBeUndefined();
  });

  it('updates several keys atomically with its software transactional memory', async () => {
    // A single member: the first read fixes the revision for all later reads, and another member
    // may not have reached it yet.
    const one = new Etcd3({ hosts: must(cluster.endpoints[0], 'an endpoint') });
    await one.put('stm/a').value('10');
    await one.put('stm/b').value('0');
    const move = () =>
      one.stm({ retries: 20, isolation: SERIALIZABLE }).transact(async (tx) => {
        const [a, b] = await Promise.all([tx.get('stm/a').number(), tx.get('stm/b').number()]);
        await tx.put('stm/a').value(String((a ?? 0) - 1));
        await tx.put('stm/b').value(String((b ?? 0) + 1));
      });
    await Promise.all([move(), move(), move()]);
    expect(await one.getAll().prefix('stm/').numbers()).toEqual({ 'stm/a': 7, 'stm/b': 3 });
    one.close();
  });

  it('logs in and gets permission errors', async () => {
    const role = await client.role('reader').create();
    await role.grant({ permission: 'Read', range: client.range({ prefix: 'pub/' }) });
    const user = await client.user('bob').create('secret');
    await user.addRole('reader');
    await (await client.user('root').create('root')).addRole('root');
    await client.auth.authEnable();
    const hosts = [...cluster.endpoints];
    const root = new Etcd3({ hosts, auth: { username: 'root', password: 'root' } });
    const bob = new Etcd3({ hosts, auth: { username: 'bob', password: 'secret' } });
    try {
      await root.put('pub/1').value('1');
      expect(await bob.get('pub/1').string()).toBe('1');
      const login = { name: 'bob', password: 'secret' };
      await Promise.all(Array.from({ length: 1_000 }, () => client.auth.authenticate(login)));
      await expect(bob.put('pub/1').value('2')).rejects.toThrow('permission denied');
    } finally {
      await root.auth.authDisable();
      root.close();
      bob.close();
    }
    await eventually('it is off everywhere', 20_000, async () => {
      const checks = cluster.endpoints.map((url) => isUp(`${url}/health`));
      return (await Promise.all(checks)).every(Boolean) && (await client.get('pub/1')) === '1';
    });
  });
});

describe('a watch loses and repeats no event', () => {
  /** Puts one number after another, and repeats each until it succeeds. */
  async function count(puts: Etcd3, prefix: string, isOver: () => boolean): Promise<number> {
    let next = 0;
    while (!isOver()) {
      const key = `${prefix}${String(next).padStart(6, '0')}`;
      // Writes the key only once: an earlier attempt may have succeeded although its response was
      // lost.
      const attempt = puts.if(key, 'Create', '==', 0).then(puts.put(key).value('x')).commit();
      next += await attempt.then(
        () => 1,
        () => 0,
      );
    }
    return next;
  }

  /** The watcher has each number once, in order. */
  function checkAll(events: readonly string[], prefix: string, total: number): void {
    const keys = events.map((event) => event.split('=')[0]);
    const wanted = Array.from(
      { length: total },
      (_, i) => `${prefix}${String(i).padStart(6, '0')}`,
    );
    expect(keys).toEqual(wanted);
  }

  it('while members are killed', async () => {
    const watchers = await Promise.all([1, 2, 3].map(() => client.watch().prefix('m/').create()));
    const events = watchers.map(note);
    let over = false;
    const counting = count(client, 'm/', () => over);
    for (const name of cluster.names) {
      await sleep(500);
      await cluster.killAndAwaitReturn(name);
    }
    over = true;
    const total = await counting;
    expect(total).toBeGreaterThan(10);
    await eventually('all events', 20_000, () => events.every(({ length }) => length >= total));
    for (const each of events) checkAll(each, 'm/', total);
    await Promise.all(watchers.map((watcher) => watcher.cancel()));
  }, 120_000);

  it('when the bridge ends the stream of a slow client', {
    tags: ['nightly'],
    timeout: 120_000,
  }, async () => {
    const slow = new Etcd3({ hosts: must(cluster.endpoints[0], 'an endpoint') });
    onTestFinished(() => slow.close());
    const watchers = await Promise.all(
      Array.from({ length: 10 }, () => slow.watch().prefix('s/').create()),
    );
    const events = watchers.map(note);
    const ended = once(must(watchers[0], 'a watcher'), 'disconnected');
    // The client has no public way to read slowly.
    const { stream } = Reflect.get(slow, 'watchManager') as { stream: Readable };
    stream.pause();
    const value = Buffer.alloc(400_000);
    const total = Math.ceil((1.5 * grpcProxyLimits.bufferBytesMax) / value.length / events.length);
    for (let i = 0; i < total; i++)
      await client.put(`s/${String(i).padStart(6, '0')}`).value(value);
    stream.resume();
    expect(String(await ended)).toContain('reads more slowly than its responses arrive');
    await eventually('all events', 60_000, () => events.every(({ length }) => length >= total));
    for (const each of events) checkAll(each, 's/', total);
    await client.delete().prefix('s/');
  });

  it('while the gRPC proxy is killed and restarted', {
    tags: ['nightly'],
    timeout: 120_000,
  }, async () => {
    // No other process gets the port while the proxy is down.
    const [port = 0] = await freePorts(1, 27_440);
    let proxy = await startProxy(port);
    const bridged = new Etcd3({ hosts: [`http://127.0.0.1:${port}`] });
    const watcher = await bridged.watch().prefix('b/').create();
    const events = note(watcher);
    let over = false;
    const counting = count(bridged, 'b/', () => over);
    for (let i = 0; i < 2; i++) {
      await sleep(1_000);
      await end(proxy);
      proxy = await startProxy(port);
    }
    await sleep(1_000);
    over = true;
    const total = await counting;
    expect(total).toBeGreaterThan(10);
    await eventually('all events', 20_000, () => events.length >= total);
    checkAll(events, 'b/', total);
    bridged.close();
  });
});

/** The output of a program that runs to its end. */
async function outputOf(command: string, args: readonly string[]): Promise<string> {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  children.add(child);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => {
      output += chunk.toString();
    });
  }
  await once(child, 'close');
  return output;
}

describe('the HTTP/2 server works with', () => {
  const python = '/usr/bin/python3';
  const script = fileURLToPath(new URL('clients/grpcio.py', import.meta.url));

  it.skipIf(!isInstalled(python, '-c', 'import grpc'))(
    'grpcio (skipped without python3-grpcio)',
    async () => {
      const address = must(cluster.endpoints[0], 'an endpoint').replace('http://', '');
      expect(await outputOf(python, [script, address])).toBe('');
    },
    240_000,
  );

  it.skipIf(!isInstalled('h2load', '--version')).each([
    ['default settings', []],
    ['small windows', ['-w', '10', '-W', '16']],
    ['no header tables', ['--header-table-size=0', '--encoder-header-table-size=0']],
  ])('nghttp2 (skipped without nghttp2-client), %s', async (_, flags) => {
    const file = join(workshop.dataDir(), 'request');
    // RangeRequest with the key "a", behind gRPC's prefix.
    writeFileSync(file, Buffer.of(0, 0, 0, 0, 3, 10, 1, 0x61));
    const headers = ['-H', 'content-type: application/grpc', '-H', 'te: trailers'];
    const load = ['-n', '500', '-c', '5', '-m', '20', '-d', file, ...headers, ...flags];
    const url = `${cluster.endpoints[0]}/etcdserverpb.KV/Range`;
    expect(await outputOf('h2load', [...load, url])).toContain(
      '500 succeeded, 0 failed, 0 errored',
    );
  });
});

describe.skipIf(!hasEtcd || !hasEtcdctl)('the tools of etcd', () => {
  it('restore a snapshot of edgetcd, and edgetcd restores one of etcd', async () => {
    const place = workshop.dataDir();
    const ours = new Etcdctl(cluster.endpoints.slice(0, 1));
    for (let i = 0; i < 30; i++) await ours.say('put', `s/${i % 7}`, 'x'.repeat(i * 300));
    // The file has the deadline in fields that etcd does not know.
    await call(`${cluster.endpoints[0]}`, '/v3/kv/put', { key_utf8: 's/session', ttl: 3_600 });
    const { header } = JSON.parse(await ours.say('put', 's/last', '1', '-w', 'json'));
    await ours.say('del', 's/3');
    const state = async (from: Etcdctl): Promise<string[]> => {
      const at = ['--rev', String(header.revision - 10)];
      return Promise.all([
        from.say('get', 's/', '--prefix', '-w', 'fields'),
        from.say('get', 's/', '--prefix', ...at),
      ]).then((texts) =>
        texts.map((text) => text.replace(/^"(ClusterID|MemberID|RaftTerm)".*\n/gm, '')),
      );
    };
    const expected = await state(ours);
    const file = join(place, 'ours.db');
    await ours.say('snapshot', 'save', file);
    const status = JSON.parse(await ours.say('snapshot', 'status', file, '-w', 'json'));
    expect(status.revision).toBe(header.revision + 1);
    const restored = await startRestored(file, join(place, 'etcd'));
    expect(await state(restored)).toEqual(expected);
    const theirs = join(place, 'theirs.db');
    await restored.say('snapshot', 'save', theirs);
    const dataDir = join(place, 'again');
    const port = await freeFirstPort(1);
    const flags = ['--data-dir', dataDir, '--size', '1', '--port', String(port)];
    const restore = start(process.execPath, [program, 'restore', '--snapshot', theirs, ...flags]);
    await once(restore, 'exit');
    expect(restore.exitCode).toBe(0);
    expect(existsSync(join(dataDir, 'cluster.json'))).toBe(true);
    const again = await workshop.launch({ dataDir, port, size: 1 });
    expect(await state(new Etcdctl(again.endpoints))).toEqual(expected);
    await again.stop();
  }, 120_000);

  /** Starts a single etcd from the snapshot. */
  async function startRestored(file: string, dataDir: string): Promise<Etcdctl> {
    const [at, peer] = [await freePort(), await freePort()].map((p) => `http://127.0.0.1:${p}`);
    const who = ['--name', 'one', '--initial-cluster', `one=${peer}`];
    const peers = ['--initial-advertise-peer-urls', must(peer, 'a port')];
    const etcdctl = new Etcdctl([must(at, 'a port')]);
    await etcdctl.say('snapshot', 'restore', file, '--data-dir', dataDir, ...who, ...peers);
    const urls = ['--listen-client-urls', '--advertise-client-urls'].flatMap((flag) => [
      flag,
      `${at}`,
    ]);
    const listen = ['--listen-peer-urls', `${peer}`];
    start('etcd', ['--data-dir', dataDir, ...who, ...peers, ...urls, ...listen]);
    await eventually('etcd is up', 20_000, () => isUp(`${at}/health`));
    return etcdctl;
  }

  it('include its gRPC proxy, which works with ours', async () => {
    const port = await freePort();
    const endpoints = cluster.endpoints.map((url) => url.replace('http://', '')).join(',');
    const listen = ['--listen-addr', `127.0.0.1:${port}`];
    start('etcd', ['grpc-proxy', 'start', '--endpoints', endpoints, ...listen]);
    const etcdctl = new Etcdctl([`127.0.0.1:${port}`]);
    await eventually('the proxy is up', 20_000, async () => {
      const { code } = await etcdctl.run(['put', 'proxied', '1', '--dial-timeout', '1s']);
      return code === 0;
    });
    expect(await etcdctl.say('get', 'proxied')).toBe('proxied\n1\n');
    const watch = etcdctl.start(['watch', 'proxied']);
    let text = '';
    watch.stdout.on('data', (chunk: Buffer) => {
      text += chunk.toString();
    });
    await eventually('the event', 20_000, async () => {
      // The watch does not see events from before its start.
      if (text === '') await etcdctl.say('put', 'proxied', '2');
      return text.includes('proxied\n2\n');
    });
    watch.kill();
    expect(await etcdctl.say('lock', 'proxied-lock', 'echo', 'locked')).toBe('locked\n');
    expect(await etcdctl.say('lease', 'grant', '60')).toContain('granted with TTL(60s)');
  }, 60_000);
});
