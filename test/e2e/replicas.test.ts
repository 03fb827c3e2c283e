import type { Miniflare } from 'miniflare';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { readCost } from '../../src/browse/cost.ts';
import { DeploymentClient } from '../../src/cli/snapshot/deployment_client.ts';
import { restoreDeployment } from '../../src/cli/snapshot/restore_deployment.ts';
import { Etcd, type EtcdOptions } from '../../src/client/index.ts';
import { Console } from '../../src/node/common/console.ts';
import { bundledDeployment } from '../support/deployment.ts';
import { launchMiniflare } from '../support/miniflare.ts';
import { Single } from '../support/state/single.ts';
import { eventually } from './cluster.ts';
import { openWebSocket } from './web_socket.ts';

const TOKEN = 'the-token-of-the-operator-of-this-deployment';
const PASSWORD = 'the-password-of-root';
const WAIT = { timeout: 60_000, interval: 50 };
const silent = new Console('error', { write: () => {} }, { write: () => {} });

let miniflare: Miniflare;
let origin = '';
const clients: Etcd[] = [];

beforeAll(async () => {
  const deployment = await bundledDeployment('edgetcd');
  const bindings = {
    ...deployment.bindings,
    EDGETCD_CLUSTERS: 'on',
    EDGETCD_OPERATOR_TOKEN: TOKEN,
    EDGETCD_METRICS_TOKEN: TOKEN,
    EDGETCD_QUIESCE_AFTER: '500',
    EDGETCD_REPLICAS: 'oc',
    ETCD_ROOT_PASSWORD: PASSWORD,
  };
  miniflare = launchMiniflare({ ...deployment, bindings });
  origin = (await miniflare.ready).origin;
  const login = { method: 'POST', body: JSON.stringify({ name: 'root', password: PASSWORD }) };
  const isOn = async () => (await fetch(`${origin}/v3/auth/authenticate`, login)).ok;
  await eventually('authentication is on', 60_000, isOn);
});
afterAll(() => {
  for (const etcd of clients) etcd.close();
  return miniflare.dispose();
});

/** The deployment's own cluster or a named one, as root uses it. */
class Cluster {
  readonly url: string;
  readonly root: Etcd;
  readonly #name: string | null;

  constructor(name: string | null) {
    this.#name = name;
    this.url = name === null ? origin : `${origin}/clusters/${name}`;
    this.root = this.connect(name ? { token: TOKEN } : { username: 'root', password: PASSWORD });
  }

  connect(auth: NonNullable<EtcdOptions['auth']>): Etcd {
    const options = { endpoints: this.url, auth, webSocket: openWebSocket, timeoutMs: 60_000 };
    const etcd = new Etcd(options);
    clients.push(etcd);
    return etcd;
  }

  /** By the metrics, which wake nothing. */
  async cost() {
    const headers = { authorization: `Bearer ${TOKEN}` };
    return readCost(await (await fetch(`${this.url}/metrics`, { headers })).text());
  }

  /** The lengths of the values that a watch at the replica gets, and then its error. */
  async watch(prefix: string, etcd = this.root): Promise<(number | string)[]> {
    const seen: (number | string)[] = [];
    await eventually('the replica takes a watch', 60_000, async () => {
      const before = (await this.cost()).replicas[0]?.sockets ?? 0;
      const watcher = await etcd.watch().prefix(prefix).create();
      const isAtReplica = ((await this.cost()).replicas[0]?.sockets ?? 0) > before;
      if (!isAtReplica) watcher.cancel();
      const read = async () => {
        for await (const { kv } of watcher) seen.push(kv.valueBytes.length);
      };
      read().catch((error: Error) => seen.push(error.name));
      return isAtReplica;
    });
    return seen;
  }

  /** Waits until all objects sleep, and evicts them. */
  async evict(): Promise<void> {
    const objects = async () => {
      const { members, replicas } = await this.cost();
      return [...members, ...replicas];
    };
    const sleep = async () => (await objects()).every(({ isAwake }) => isAwake === false);
    await eventually('all objects sleep', 60_000, sleep);
    const folder = this.#name === null ? 'edgetcd' : `edgetcd/clusters/${this.#name}`;
    for (const { name } of await objects()) {
      const object = { name: `${folder}/${name}`, webSockets: 'hibernate' } as const;
      await miniflare.unsafeEvictDurableObject('edgetcd', 'EtcdMember', object);
    }
  }

  /** @returns the source and the length of the value */
  async read(key: string): Promise<string> {
    const token = this.#name ? TOKEN : await this.#logIn();
    // So small a bound gets nothing from the gateway's cache.
    const headers = { authorization: `Bearer ${token}`, 'x-edgetcd-max-staleness': '1' };
    const response = await fetch(`${this.url}/v3/keys/${key}`, { headers });
    const { length } = await response.text();
    return `${response.headers.get('x-edgetcd-source')} ${response.ok ? length : response.status}`;
  }

  async #logIn(): Promise<string> {
    const login = { name: 'root', password: PASSWORD };
    return (await this.root.call('/v3/auth/authenticate', login)).token;
  }

  async reads(key: string, expected: string): Promise<void> {
    await vi.waitFor(async () => expect(await this.read(key)).toBe(expected), WAIT);
  }
}

it.concurrent('a user watches at a replica through sleep and eviction, until it loses its role', async () => {
  const cluster = new Cluster(null);
  const { root } = cluster;
  await root.call('/v3/auth/role/add', { name: 'ann' });
  const [key, rangeEnd] = ['ann/', 'ann0'].map((text) => new TextEncoder().encode(text));
  await root.call('/v3/auth/role/grant', {
    name: 'ann',
    perm: { permType: 'READ', key, rangeEnd },
  });
  await root.call('/v3/auth/user/add', { name: 'ann', password: PASSWORD });
  await root.call('/v3/auth/user/grant', { user: 'ann', role: 'ann' });
  const ann = cluster.connect({ username: 'ann', password: PASSWORD });
  const seen = await cluster.watch('ann/', ann);
  await cluster.evict();
  await root.put('bob/secret', 'x');
  await root.put('ann/large', 'x'.repeat(1_000_000));
  await vi.waitFor(() => expect(seen).toEqual([1_000_000]), WAIT);
  await cluster.reads('ann/large', 'replica 1000000');
  await root.call('/v3/auth/user/revoke', { name: 'ann', role: 'ann' });
  await root.put('ann/later', 'x');
  await vi.waitFor(() => expect(seen).toEqual([1_000_000, 'EtcdWatchCanceledError']), WAIT);
});

describe.concurrent('the replica of a named cluster', () => {
  it('starts a watch at the present, although no push has told it of the last writes', async () => {
    const cluster = new Cluster('present');
    await cluster.root.put('a', '');
    await cluster.watch('other');
    await cluster.root.put('a', '1');
    // The same session, which is at the replica.
    const watcher = await cluster.root.watch().key('a').create();
    await cluster.root.put('a', '22');
    const { value } = await watcher[Symbol.asyncIterator]().next();
    expect(value?.kv.string()).toBe('22');
  });

  it('ends the watches that sleep through a restore, and then serves the restored keys', async () => {
    const cluster = new Cluster('restored');
    await cluster.root.put('old', '1');
    const seen = await cluster.watch('');
    await cluster.evict();
    const backup = new Single();
    backup.put('new', '333');
    const chunks = backup.snapshotChunks();
    const operator = new DeploymentClient([cluster.url], TOKEN);
    await restoreDeployment(operator, { chunks: () => chunks }, 1_000, silent);
    await vi.waitFor(() => expect(seen).toEqual(['EtcdClusterReplacedError']), WAIT);
    expect(await cluster.read('old')).toContain('404');
    await cluster.reads('new', 'replica 3');
  });
});
