// @module-tag nightly, because other files make these checks in other shapes.

import { InterceptingCall, type Interceptor } from '@grpc/grpc-js';
import { Etcd3 } from 'etcd3';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Code, Etcd, type EtcdOptions } from '../../src/client/index.ts';
import { freePort } from '../../src/node/supervisor/ports.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { QUICK } from '../support/cases.ts';
import { clientSuite } from '../support/client/suite.ts';
import {
  eventually,
  freeFirstPort,
  type RunningCluster,
  StartedCommand,
  Workshop,
} from './cluster.ts';
import { Etcdctl, hasEtcdctl } from './etcdctl.ts';
import { openWebSocket } from './web_socket.ts';

/** Named clusters from the perspective of clients, bridges and commands. */

const TOKEN = 'the-secret-of-the-operator';
const workshop = new Workshop();
const session = { transport: 'session', webSocket: openWebSocket } as const;
let cluster: RunningCluster;
let endpoint: string;

async function launch(env: Readonly<Record<string, string>>): Promise<RunningCluster> {
  const options = { dataDir: workshop.dataDir(), port: await freeFirstPort() };
  return workshop.launch({ ...options, env: { EDGETCD_OPERATOR_TOKEN: TOKEN, ...env } });
}

/** Runs a command to its end. @returns its output */
async function run(command: string, ...flags: string[]): Promise<string> {
  const started = new StartedCommand(flags, {}, command);
  expect([started.output, await started.exited]).toEqual([expect.anything(), 0]);
  return started.output;
}

/** Starts `npm run grpc-proxy` in front of a deployment. */
async function bridgeOf(url: string, ...flags: string[]) {
  const address = `127.0.0.1:${await freePort()}`;
  const all = ['--endpoints', url, '--listen', address, ...flags];
  const command = new StartedCommand(all, {}, 'grpc-proxy');
  await command.waitFor(/gRPC at/, 20_000);
  return { address, stop: () => command.stop() };
}

afterAll(() => workshop.clear(), 30_000);

describe('in a deployment with open clusters', () => {
  beforeAll(async () => {
    cluster = await launch({ EDGETCD_CLUSTERS: 'open' });
    endpoint = must(cluster.endpoints[0], 'a cluster has an endpoint');
  }, 60_000);

  const open = (options: Partial<EtcdOptions> = {}): Etcd =>
    new Etcd({ endpoints: cluster.endpoints, ...options });

  clientSuite('fetch to a named cluster', () => open({ cluster: 'suite' }));
  clientSuite('a session with a named cluster', () => open(session).cluster('suite'));

  it('the client keeps clusters apart, and manages them', async () => {
    const etcd = open();
    await etcd.put('k', 'own');
    await Promise.all(['a', 'b'].map((name) => etcd.cluster(`apart-${name}`).put('k', name)));
    await etcd.clusters.copy('apart-a', 'apart-c');
    const values = ['a', 'b', 'c'].map((name) => etcd.cluster(`apart-${name}`).get('k').string());
    expect(await Promise.all([etcd.get('k').string(), ...values])).toEqual(['own', 'a', 'b', 'a']);
    const made = await etcd.clusters.create('apart-d', { members: 3, limits: { bytes: 1e7 } });
    expect(made).toMatchObject({ limits: { bytes: 1e7 }, members: [{}, {}, { name: 'm3' }] });
    const changed = await etcd.clusters.changeLimits('apart-d', { bytes: null, watchers: 3 });
    expect(changed.limits).toEqual({ watchers: 3 });
    await etcd.clusters.delete('apart-a');
    const names: string[] = [];
    for await (const { name } of etcd.clusters.list({ prefix: 'apart-' })) names.push(name);
    expect(names).toEqual(['apart-b', 'apart-c', 'apart-d']);
    await expect(etcd.clusters.describe('apart-a')).rejects.toMatchObject({ code: Code.notFound });
    etcd.close();
  });

  it('a gRPC client names the cluster in the metadata of its calls', async () => {
    const clientOf = (name: string): Etcd3 => {
      const naming: Interceptor = (options, next) =>
        new InterceptingCall(next(options), {
          start: (metadata, listener, start) => {
            metadata.set('edgetcd-cluster', name);
            start(metadata, listener);
          },
        });
      return new Etcd3({ hosts: endpoint, grpcOptions: { interceptors: [naming] } as object });
    };
    const [a, b] = [clientOf('grpc-a'), clientOf('grpc-b')];
    const seen: string[] = [];
    const watchers = await Promise.all([a, b].map((client) => client.watch().prefix('').create()));
    for (const watcher of watchers) {
      watcher.on('put', ({ value }) => seen.push(`${watchers.indexOf(watcher)} ${value}`));
    }
    await a.put('k').value('of a');
    await b.put('k').value('of b');
    await eventually('two events', 20_000, () => seen.length >= 2);
    expect(seen.toSorted()).toEqual(['0 of a', '1 of b']);
    expect([await a.get('k').string(), await b.get('k').string()]).toEqual(['of a', 'of b']);
    expect(await open({ cluster: 'grpc-a' }).get('k').string()).toBe('of a');
    expect(await open().get('k')).not.toBe('of a');
    await Promise.all(watchers.map((watcher) => watcher.cancel()));
    for (const client of [a, b]) client.close();
  });

  it.skipIf(!hasEtcdctl || QUICK)(
    'etcdctl reaches a cluster through a bridge of its own',
    async () => {
      const bridge = await bridgeOf(endpoint, '--cluster', 'bridged');
      const etcdctl = new Etcdctl([bridge.address]);
      expect(await etcdctl.say('put', 'k', 'by etcdctl')).toBe('OK\n');
      expect(await etcdctl.say('get', 'k', '--print-value-only')).toBe('by etcdctl\n');
      expect(await etcdctl.say('endpoint', 'health')).toBeDefined();
      await bridge.stop();
      expect(await open({ cluster: 'bridged' }).get('k').string()).toBe('by etcdctl');
    },
  );

  it('a proxy forwards to a cluster', async () => {
    const flags = ['--endpoints', endpoint, '--cluster', 'proxied'];
    const proxy = await workshop.proxy(await freePort(), flags);
    const [calls, watching] = [
      new Etcd({ endpoints: proxy }),
      new Etcd({ endpoints: proxy, ...session }),
    ];
    await calls.put('k', 'by proxy');
    expect(await watching.get('k').string()).toBe('by proxy');
    expect(await open({ cluster: 'proxied' }).get('k').string()).toBe('by proxy');
    watching.close();
  });

  it('commands save, restore and manage clusters', async () => {
    await open({ cluster: 'saved' }).put('k', 'kept');
    const file = `${workshop.dataDir()}/saved.db`;
    const target = ['--endpoint', endpoint, '--cluster'];
    await run('snapshot', ...target, 'saved', file);
    const manage = (...args: string[]) => run('cluster', ...args, '--endpoint', endpoint);
    expect(await manage('create', 'restored', '--members', '3')).toMatch(/members +m1, m2, m3/);
    await run('restore', ...target, 'restored', '--snapshot', file, '--token', TOKEN);
    expect(await open({ cluster: 'restored' }).get('k').string()).toBe('kept');
    expect(await manage('list', '--prefix', 'restored')).toMatch(/^.*size.*\n.* restored\n$/);
    expect(await manage('delete', 'restored', '--yes')).toBe(
      `target: the cluster restored at ${endpoint}\nrestored is deleted\n`,
    );
    expect(await manage('list', '--prefix', 'restored')).toBe('there are no clusters\n');
  });
});

describe('in a deployment whose clusters need a credential', () => {
  const ann = { username: 'ann', password: 'secret' };
  let endpoints: readonly string[];
  const transports: readonly (readonly [string, Partial<EtcdOptions>])[] = [
    ['fetch', {}],
    ['a session', session],
    // Its WebSocket does not say why a server refuses it.
    ['a session of the platform', { transport: 'session' }],
  ];

  beforeAll(async () => {
    ({ endpoints } = await launch({ EDGETCD_CLUSTERS: 'on' }));
    const etcd = new Etcd({ endpoints });
    await etcd.auth.user('root').create('root');
    await etcd.auth.user('root').addRole('root');
    await etcd.auth.role('rooms').create();
    await etcd.auth.role('rooms').grant('Readwrite', { prefix: 'clusters/room-' });
    await etcd.auth.user('ann').create(ann.password);
    await etcd.auth.user('ann').addRole('rooms');
    await etcd.auth.enable();
  }, 60_000);

  it.each(transports)('a user of the deployment opens them over %s', async (name, transport) => {
    const options = { endpoints, ...transport };
    const etcd = new Etcd({ ...options, auth: ann });
    await etcd.cluster('room-1').put(name, 'by ann');
    expect(await etcd.cluster('room-1').get(name).string()).toBe('by ann');
    expect(await etcd.clusters.describe('room-1')).toMatchObject({ name: 'room-1' });
    const refused = { code: Code.unauthenticated };
    await expect(etcd.cluster('other').get('k').exec()).rejects.toMatchObject(refused);
    const operator = new Etcd({ ...options, auth: { token: TOKEN } });
    expect(await operator.cluster('room-1').get(name).string()).toBe('by ann');
    const nobody = new Etcd({ ...options, cluster: 'room-1', timeoutMs: 2_000 });
    await expect(nobody.get('k').exec()).rejects.toMatchObject(refused);
    for (const client of [etcd, operator, nobody]) client.close();
  });

  it.skipIf(!hasEtcdctl || QUICK)('etcdctl and snapshots log in at the deployment', async () => {
    const [url = ''] = endpoints;
    const bridge = await bridgeOf(url, '--cluster', 'room-2');
    const etcdctl = new Etcdctl([bridge.address]);
    const user = ['--user', `${ann.username}:${ann.password}`];
    expect(await etcdctl.say('put', 'k', 'by ann', ...user)).toBe('OK\n');
    const { code, errors } = await etcdctl.run(['get', 'k']);
    expect([code, errors]).toEqual([1, expect.stringContaining('needs a credential')]);
    await bridge.stop();
    const save = ['--endpoint', url, '--cluster', 'room-2', `${workshop.dataDir()}/room.db`];
    expect(await run('snapshot', ...save, ...user)).toMatch(/revision 2\n$/);
    expect(await run('snapshot', ...save, '--token', TOKEN)).toMatch(/revision 2\n$/);
  });
});
