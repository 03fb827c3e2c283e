import { evictDurableObject, runInDurableObject } from 'cloudflare:test';
import { env, exports } from 'cloudflare:workers';
import { beforeAll, describe, expect, it } from 'vitest';
import { Etcd } from '../../src/client/index.ts';
import { hasDatabase } from '../../src/server/member/platform/object_name.ts';
import type { PoolSize } from '../../src/server/replica/pool_size.ts';
import { Sql, type SqlBackend } from '../../src/server/storage/sql.ts';
import { ANONYMOUS, type CallContext, type CallReply } from '../../src/shared/api/call.ts';
import type { Freshness } from '../../src/shared/api/freshness.ts';
import { encodeStreamCall } from '../../src/shared/api/stream_call.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { textOf } from '../../src/shared/lib/bytes.ts';
import { base64, unbase64, until, untilWritable } from './client.ts';

const deployment = new Etcd({ binding: exports.default });
const MINUTE: Freshness = { maxStalenessMs: 60_000 };

/** The object of a replica, called as the gateway calls it. */
class Replica {
  readonly #place: string;
  readonly #cluster: string | undefined;

  constructor(place: string, cluster?: string) {
    this.#place = place;
    this.#cluster = cluster;
  }

  get object() {
    const path = this.#cluster ? `/clusters/${this.#cluster}` : '';
    return env.MEMBER.getByName(`edgetcd${path}/replicas/${this.#place}`);
  }

  call(key: string, freshness?: Freshness, token: string | null = null): Promise<CallReply> {
    const body = JSON.stringify({ key: base64(key), serializable: true });
    const context = { ...ANONYMOUS, token, freshness };
    return this.object.call('/v3/kv/range', body, context) as Promise<CallReply>;
  }

  /** The first reply that the replica does not leave to a member. */
  async read(...args: Parameters<Replica['call']>) {
    const { body, provenance } = await until(
      () => this.call(...args),
      ({ retry }) => !retry,
    );
    const value: string | undefined = JSON.parse(body).kvs?.[0]?.value;
    return { value: value === undefined ? null : unbase64(value), ...provenance };
  }

  /** Loads this first replica, and enlarges its pool as load would. @returns the second one */
  async addSecond(): Promise<Replica> {
    await this.read('any', { maxStalenessMs: 0 });
    const size: PoolSize = { count: 2, extent: 2, lowSinceMs: null };
    await runInDurableObject(this.object, (_, { storage }) => {
      storage.sql.exec("INSERT OR REPLACE INTO meta VALUES ('pool', ?)", JSON.stringify(size));
    });
    return new Replica(this.#place.replace(/0$/, '1'), this.#cluster);
  }

  hasRows(): Promise<boolean> {
    return runInDurableObject(this.object, (_, { storage }) =>
      hasDatabase(new Sql(storage.sql as unknown as SqlBackend)),
    );
  }

  open(delivery: 'socket' | 'stream' | 'events', init: RequestInit, context = ANONYMOUS) {
    const call = { delivery, path: '/v3/watch', context };
    const send = async () => {
      const response = await this.object.fetch(encodeStreamCall(call, init));
      // An unread body keeps the object active, and the test could not evict it.
      if (response.status === 503) await response.text();
      return response;
    };
    return until(send, ({ status }) => status !== 503);
  }

  async watch(key: string, context?: CallContext): Promise<Watcher> {
    const { webSocket } = await this.open('socket', { headers: { upgrade: 'websocket' } }, context);
    const watcher = new Watcher(must(webSocket, 'the replica accepts the socket'));
    await watcher.add(key);
    return watcher;
  }
}

const watchOf = (key: string): string => JSON.stringify({ create_request: { key: base64(key) } });

class Watcher {
  readonly seen: string[] = [];
  readonly #socket: WebSocket;

  constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.accept();
    socket.addEventListener('close', () => void this.seen.push('closed'));
    socket.addEventListener('message', ({ data }) => {
      const { result = {} } = JSON.parse(String(data));
      if (result.canceled) this.seen.push('canceled');
      else if (result.created) this.seen.push('created');
      for (const { kv } of result.events ?? []) this.seen.push(unbase64(kv.value));
    });
  }

  async add(key: string): Promise<void> {
    const { length } = this.seen;
    this.#socket.send(watchOf(key));
    await until(
      async () => this.seen,
      (seen) => seen.length > length,
    );
  }

  async expect(...all: string[]): Promise<void> {
    const isComplete = (seen: string[]) => seen.length >= all.length;
    expect(await until(async () => this.seen, isComplete)).toEqual(all);
  }

  close(): void {
    this.#socket.close();
  }
}

async function createCluster(name: string): Promise<Etcd> {
  await deployment.clusters.create(name, { members: 1 });
  return deployment.cluster(name);
}

beforeAll(() => untilWritable());

describe.concurrent('a replica', () => {
  it('serves reads with their age, and takes a new proof where it must', async () => {
    const replica = new Replica('oc/0');
    const large = 'x'.repeat(700_000);
    for (const key of ['large/1', 'large/2']) await deployment.put(key).value(large);
    await deployment.put('flag').value('old');
    expect((await replica.call('flag', MINUTE)).retry).toBe(true);
    const first = await replica.read('flag', MINUTE);
    expect(first).toMatchObject({ value: 'old', source: 'replica' });
    expect((await replica.read('large/2', MINUTE)).value).toBe(large);

    const { revision } = await deployment.put('flag').value('new');
    const minRevision = { clusterId: first.clusterId ?? '', revision };
    expect((await replica.read('flag', { minRevision })).value).toBe('new');
    for (const value of ['large/1', 'large/2']) await deployment.put(value).value(large + value);
    await deployment.put('flag').value('newer');
    const second = await replica.addSecond();
    expect((await second.read('flag', { maxStalenessMs: 0 })).value).toBe('newer');
    await deployment.put('flag').value('newest');
    expect((await replica.read('flag')).value).toBe('newest');
    const put = await replica.object.call('/v3/kv/put', '{"key":"YQ=="}', ANONYMOUS);
    expect(put).toMatchObject({ status: 501, retry: true });
  });

  it('sends each event once, through a parent that was evicted', async () => {
    const etcd = await createCluster('tree');
    const first = new Replica('enam/0', 'tree');
    const second = await first.addSecond();
    await etcd.put('a').value('before');
    const watcher = await second.watch('a');
    await etcd.put('a').value('1');
    await watcher.expect('created', '1');
    await etcd.put('b').value('before');
    await watcher.add('b');
    const member = env.MEMBER.getByName('edgetcd/clusters/tree/m1');
    for (const object of [second.object, first.object, member]) await evictDurableObject(object);
    await etcd.put('b').value('2');
    await etcd.put('a').value('3');
    await watcher.expect('created', '1', 'created', '2', '3');
  });

  it.each(['stream', 'events'] as const)('serves a watch as %s', async (delivery) => {
    const init = { method: 'POST', body: watchOf(delivery) };
    const { body } = await new Replica('apac/0').open(delivery, init);
    const reader = must(body, 'a stream has a body').getReader();
    let text = '';
    const read = async () => (text += textOf((await reader.read()).value));
    await until(read, () => text.includes('"created":true'));
    await deployment.put(delivery).value('pushed');
    await until(read, () => text.includes(base64('pushed')));
    await reader.cancel();
  });

  it('follows users and permissions', async () => {
    const etcd = await createCluster('users');
    await etcd.put('secret').value('s');
    const replica = new Replica('wnam/0', 'users');
    await replica.read('secret', MINUTE);
    const post = async (path: string, body: object, token = '') => {
      const context = { ...ANONYMOUS, token: token || null };
      const member = env.MEMBER.getByName('edgetcd/clusters/users/m1');
      const reply = await member.call(`/v3/auth/${path}`, JSON.stringify(body), context);
      expect(reply.status, reply.body).toBe(200);
      return JSON.parse(reply.body);
    };
    for (const name of ['root', 'ann']) {
      await post('user/add', { name, password: name });
      await post('role/add', { name });
      await post('user/grant', { user: name, role: name });
    }
    const key = base64('secret');
    await post('role/grant', { name: 'ann', perm: { permType: 'READ', key } });
    await post('enable', {});
    const { token: root } = await post('authenticate', { name: 'root', password: 'root' });
    const { token } = await post('authenticate', { name: 'ann', password: 'ann' });
    await replica.read('secret', { maxStalenessMs: 0 }, token);
    expect(await replica.call('secret', MINUTE)).toMatchObject({ status: 400, retry: true });
    const watcher = await replica.watch('secret', { ...ANONYMOUS, token });
    await post('role/revoke', { role: 'ann', key }, root);
    await watcher.expect('created', 'canceled');
    expect(await replica.call('secret', MINUTE, token)).toMatchObject({ status: 403 });
  });

  it('deletes its rows when the cluster is gone, and loads the next of that name', async () => {
    await (await createCluster('again')).put('key').value('first');
    const first = new Replica('weur/0', 'again');
    const second = await first.addSecond();
    const watcher = await second.watch('key');
    await deployment.clusters.delete('again');
    expect((await first.call('key', { maxStalenessMs: 0 })).retry).toBe(true);
    await watcher.expect('created', 'closed');
    expect([await first.hasRows(), await second.hasRows()]).toEqual([false, false]);
    await (await createCluster('again')).put('key').value('second');
    expect((await first.read('key', MINUTE)).value).toBe('second');
  });

  it.each([
    ['eeur/0', undefined, 'do not allow'],
    ['oc/0', 'missing', 'does not exist'],
  ])('writes no row as %s of %s', async (place, cluster, reason) => {
    const replica = new Replica(place, cluster);
    await until(
      () => replica.call('key', MINUTE),
      ({ body }) => body.includes(reason),
    );
    expect(await replica.hasRows()).toBe(false);
  });
});
