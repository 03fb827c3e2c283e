import { afterEach, describe, expect, it, vi } from 'vitest';
import { allowErrors } from '../../test/support/error_logs.ts';
import { builtModule } from '../../test/support/testing/build.ts';
import { Code, Etcd, EtcdError } from '../client/index.ts';
import type { Cluster, ClusterOptions } from './index.ts';

const { createCluster } = await builtModule();

const clusters: Cluster[] = [];
afterEach(() => Promise.all(clusters.splice(0).map((cluster) => cluster.close())));

async function create(options?: ClusterOptions): Promise<Cluster> {
  const cluster = await createCluster(options);
  clusters.push(cluster);
  return cluster;
}

describe('the clock', () => {
  it('ends a lease of an hour, which a watch reports', async () => {
    const cluster = await create();
    const etcd = cluster.client();
    const { ID } = await etcd.call('/v3/lease/grant', { TTL: 3_600 });
    await etcd.put('a').value('1').lease(ID);
    const watcher = await etcd.watch().key('a').create();
    const event = watcher[Symbol.asyncIterator]().next();
    await cluster.clock.advance(3_590_000);
    expect(await etcd.get('a')).toBe('1');
    await cluster.clock.advance(12_000);
    expect(await etcd.get('a')).toBe(null);
    expect((await event).value).toMatchObject({ type: 'delete', key: 'a' });
  });

  it.each(['fetch', 'session'] as const)('keeps a lease that a client renews by %s', async (by) => {
    const cluster = await create();
    const lease = cluster.client({ transport: by }).lease(60);
    await lease.put('a').value('1');
    await cluster.clock.advance(600_000);
    const etcd = cluster.client();
    expect([await etcd.get('a'), lease.signal.aborted]).toEqual(['1', false]);
    lease.release();
    await cluster.clock.advance(62_000);
    expect(await etcd.get('a')).toBe(null);
  });

  it('moves while the test has fake timers', async () => {
    vi.useFakeTimers();
    try {
      const cluster = await create();
      const etcd = cluster.client();
      const { ID } = await etcd.call('/v3/lease/grant', { TTL: 10 });
      await etcd.put('a').value('1').lease(ID);
      await cluster.stop(await cluster.leader());
      expect(await etcd.get('a')).toBe('1');
      await cluster.clock.advance(12_000);
      expect(await etcd.get('a')).toBe(null);
    } finally {
      vi.useRealTimers();
    }
  });

  it('runs timers in order, and none that was canceled', async () => {
    const { clock } = await create({ members: 1 });
    const startMs = clock.nowMs();
    const ran: string[] = [];
    clock.after(2_000, () => ran.push('second'));
    clock.after(1_000, () => {
      ran.push('first');
      clock.after(500, () => ran.push('from the first'));
    });
    clock.after(1_000, () => ran.push('canceled'))();
    clock.after(9_000, () => ran.push('too late'));
    await clock.advance(5_000);
    expect(ran).toEqual(['first', 'from the first', 'second']);
    expect(clock.nowMs() - startMs).toBeGreaterThanOrEqual(5_000);
    expect(() => clock.advance(-1)).toThrow('time only moves forward');
  });

  it('never goes back', async () => {
    const { clock } = await create({ members: 1 });
    const seen: number[] = [];
    for (let i = 0; i < 50; i++) {
      clock.after(33.4, () => seen.push(clock.nowMs()));
      await clock.advance(100.7);
      seen.push(clock.nowMs());
    }
    expect(seen).toEqual([...seen].sort((a, b) => a - b));
  });

  it('is not behind real time after a start or a restart', async () => {
    const cluster = await create({ members: 1 });
    // The clock counts whole milliseconds.
    const lagMs = () => performance.timeOrigin + performance.now() - cluster.clock.nowMs() - 2;
    expect(lagMs()).toBeLessThan(0);
    await cluster.stop('m1');
    await cluster.start('m1');
    expect(lagMs()).toBeLessThan(0);
  });

  it('moves while a client calls without a pause', async () => {
    const cluster = await create();
    const etcd = cluster.client();
    const { ID } = await etcd.call('/v3/lease/grant', { TTL: 2 });
    await etcd.put('a').value('1').lease(ID);
    let isOver = false;
    const calling = (async () => {
      while (!isOver) await etcd.put('b', 1);
    })();
    await cluster.clock.advance(4_000);
    isOver = true;
    await calling;
    expect(await etcd.get('a')).toBe(null);
  });
});

describe('a cluster in the process', () => {
  it.each(['fetch', 'session'] as const)('serves without its leader, by %s', async (transport) => {
    const cluster = await create();
    const etcd = cluster.client({ transport });
    await etcd.put('before').value('1');
    const watcher = await etcd.watch().prefix('').create();
    const leader = await cluster.leader();
    await cluster.stop(leader);
    const successor = await cluster.leader();
    expect(successor).not.toBe(leader);
    expect(await etcd.get('before')).toBe('1');
    await etcd.put('after').value('2');
    expect(await cluster.leader()).toBe(successor);
    for await (const { key } of watcher) {
      expect(key).toBe('after');
      break;
    }
    await cluster.start(leader);
    const endpoint = { 'x-etcd-endpoint': leader };
    const body = '{"key_utf8":"after","serializable":true}';
    const init = { method: 'POST', headers: endpoint, body };
    const response = await cluster.binding.fetch('http://etcd/v3/kv/range?utf8=true', init);
    expect(await response.text()).toContain('"value_utf8":"2"');
  });

  it('sends the first write after an election to the new leader', async () => {
    const cluster = await create();
    await cluster.stop(await cluster.leader());
    await cluster.client().put('a').value('1');
  });

  it('reports an EtcdError without a majority, and has its data after a restart', async () => {
    const cluster = await create();
    const etcd = cluster.client();
    await etcd.put('a').value('1');
    for (const member of cluster.members) await cluster.stop(member);
    const error = await etcd
      .get('a')
      .options({ timeoutMs: 200 })
      .exec()
      .catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(EtcdError);
    expect([Code.unavailable, Code.deadlineExceeded]).toContain((error as EtcdError).code);
    await expect(cluster.leader()).rejects.toThrow('only 0 of 3 members run: start() another one');
    for (const member of cluster.members) await cluster.start(member);
    expect(await etcd.get('a')).toBe('1');
  });

  it('shares nothing with another one', async () => {
    const [one, other] = await Promise.all([create(), create({ members: 5 })]);
    await one.client().put('a').value('1');
    await one.clock.advance(60_000);
    expect(await other.client().get('a')).toBe(null);
    expect(one.clock.nowMs() - other.clock.nowMs()).toBeGreaterThan(50_000);
    await one.close();
    await other.client().put('a').value('2');
    expect(await other.client().get('a')).toBe('2');
  });

  it('passes variables on, and reports a wrong one', async () => {
    const variables = { ALLOW_NONE_AUTHENTICATION: '', ETCD_ROOT_PASSWORD: 'secret' };
    const cluster = await create({ variables });
    const root = cluster.client({ auth: { username: 'root', password: 'secret' } });
    await root.put('a').value('1');
    await expect(cluster.client().get('a').exec()).rejects.toThrow('user name is empty');
    allowErrors(/ETCD_ELECTION_TIMEOUT must be a number/);
    const wrong = createCluster({ members: 1, variables: { ETCD_ELECTION_TIMEOUT: 'soon' } });
    await expect(wrong).rejects.toThrow('ETCD_ELECTION_TIMEOUT must be a number');
  });

  it('lets a client log in again once authentication is enabled', async () => {
    const cluster = await create({ members: 1 });
    const auth = { username: 'root', password: 'secret' };
    const [writer, watcher] = [cluster.client({ auth }), cluster.client({ auth })];
    await watcher.get('a');
    await writer.call('/v3/auth/user/add', { name: 'root', password: 'secret' });
    await writer.call('/v3/auth/role/add', { name: 'root' });
    await writer.call('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await writer.call('/v3/auth/enable', {});
    const events = (await watcher.watch().key('a').create())[Symbol.asyncIterator]();
    await writer.put('a', '1');
    expect((await events.next()).value).toMatchObject({ key: 'a' });
  });

  it('fails calls at once after its end, and names the cause', async () => {
    const cluster = await create({ members: 1 });
    const etcd = new Etcd({ binding: cluster.binding });
    const session = new Etcd({ binding: cluster.binding, transport: 'session' });
    await session.put('a').value('1');
    const watching = (await etcd.watch().key('a').create())[Symbol.asyncIterator]().next();
    const waiting = session.watch().key('a')[Symbol.asyncIterator]().next();
    const ended = Promise.allSettled([watching, waiting]);
    await cluster.close();
    for (const client of [etcd, session]) {
      await expect(client.get('a').exec()).rejects.toThrow('the test has called close()');
    }
    expect((await ended).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    await expect(cluster.stop('m1')).rejects.toThrow('the test has called close()');
    await expect(cluster.start('m1')).rejects.toThrow('the test has called close()');
  });
});

describe('a named cluster', () => {
  it.each(['fetch', 'session'] as const)('is there at its first use by %s', async (transport) => {
    const cluster = await create({ members: 1 });
    const etcd = cluster.client({ transport });
    const room = etcd.cluster('room-42');
    const watcher = await room.watch().prefix('').create();
    await room.put('a', '1');
    for await (const { key } of watcher) {
      expect(key).toBe('a');
      break;
    }
    expect([await etcd.get('a'), await etcd.cluster('other').get('a')]).toEqual([null, null]);
    expect(cluster.members).toEqual(['m1']);
  });

  it('shares the clock, and survives the idle time of its objects', async () => {
    const cluster = await create();
    const room = cluster.client().cluster('room-42');
    const lease = room.lease(60);
    await lease.put('a').value('1');
    await room.put('b', '2', { ttl: 60 });
    await cluster.clock.advance(3_600_000);
    expect([await room.get('a'), await room.get('b')]).toEqual(['1', null]);
    lease.release();
    expect(await cluster.leader()).toMatch(/^m\d$/);
  });

  it('can be created, copied, listed and deleted', async () => {
    const cluster = await create({ members: 1 });
    const etcd = cluster.client();
    const { members } = await etcd.clusters.create('a', { members: 3 });
    expect(members.map(({ name }) => name)).toEqual(['m1', 'm2', 'm3']);
    await etcd.cluster('a').put('k', '1');
    await etcd.clusters.copy('a', 'b');
    await etcd.clusters.delete('a');
    const names: string[] = [];
    for await (const { name } of etcd.clusters.list()) names.push(name);
    expect(names).toEqual(['b']);
    expect(await etcd.cluster('b').get('k')).toBe('1');
    await expect(etcd.cluster('a').get('k').exec()).rejects.toMatchObject({ code: Code.notFound });
  });

  it('needs a credential in a closed deployment', async () => {
    const variables = {
      ALLOW_NONE_AUTHENTICATION: 'no',
      ETCD_ROOT_PASSWORD: 'root',
      EDGETCD_OPERATOR_TOKEN: 'secret',
    };
    const cluster = await create({ members: 1, variables });
    const put = (token?: string) => {
      const auth = token === undefined ? {} : { auth: { token } };
      return cluster.client(auth).cluster('a').put('k', '1');
    };
    await expect(put()).rejects.toMatchObject({ code: Code.unauthenticated });
    expect(await put('secret')).toMatchObject({ previous: null });
  });
});

it('a member sends a response in pieces', { timeout: 60_000 }, async () => {
  const cluster = await create({ members: 3 });
  const etcd = cluster.client();
  await etcd.put('a').value(new Uint8Array(1_000_000));
  const success = Array(7).fill({ requestRange: { key: Uint8Array.of(97) } });
  const { responses } = await etcd.call('/v3/kv/txn', { success }, { timeoutMs: 0 });
  const lengths = responses.map(({ responseRange }) => responseRange?.kvs[0]?.value.length);
  expect(lengths).toEqual(Array(7).fill(1_000_000));
});
