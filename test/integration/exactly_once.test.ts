import { afterAll, describe, expect, it } from 'vitest';
import { Code, Etcd } from '../../src/client/index.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();
const cluster = await createCluster();
afterAll(() => cluster.close());
const etcd = cluster.client();

async function send(method: string, path: string, body: string, key: string) {
  const headers = { 'idempotency-key': key, 'content-type': 'application/json' };
  const response = await cluster.binding.fetch(`http://etcd${path}`, { method, body, headers });
  return { status: response.status, ...JSON.parse((await response.text()) || '{}') };
}

describe('counters', () => {
  it('count from the first request of a new cluster, beyond 2^53', async () => {
    expect(await etcd.increment('big', 2n ** 53n)).toMatchObject({ value: 2 ** 53 });
    const { results } = await etcd.txn().then(etcd.increment('big')).commit();
    expect(results).toMatchObject([{ type: 'increment', text: '9007199254740993' }]);
  });

  it('make a rate limit that begins anew after its time', async () => {
    const hit = () => etcd.increment('rate', 1, { max: 2, ttl: 60 }).exec();
    await hit();
    await cluster.clock.advance(40_000);
    await hit();
    await expect(hit()).rejects.toMatchObject({ code: Code.outOfRange, outcome: 'none' });
    await cluster.clock.advance(23_000);
    expect(await hit()).toMatchObject({ value: 1 });
  });
});

describe('update', () => {
  it('loses no concurrent change, and keeps the lease', async () => {
    await etcd.put('list', '', { ttl: 600 });
    const append = () => etcd.update('list', (kv) => `${kv?.string()}x`);
    const written = await Promise.all([append(), append(), append()]);
    const last = written.find((kv) => kv?.string() === 'xxx');
    expect(last?.lease).not.toBe(0n);
    expect(await etcd.update('list', () => undefined)).toEqual(last);
    expect(await etcd.update('list', () => null)).toBeNull();
    expect(await etcd.update('list', (kv) => String(kv))).toMatchObject({ version: 1 });
  });
});

describe('a write with an idempotency key', () => {
  it('has one result at every door', async () => {
    const options = { idempotencyKey: 'doors' };
    const first = await etcd.increment('n', 2, options);
    await etcd.put('other', '');
    const session = cluster.client({ transport: 'session' });
    expect(await session.increment('n', 2, options)).toEqual(first);
    for (const path of ['/v3/kv/increment', '/edgetcd.Counter/Increment']) {
      expect(await send('POST', path, '{"key_utf8":"n","by":"2"}', 'doors')).toMatchObject({
        header: { revision: `${first.revision}` },
        value: '2',
      });
    }
    await expect(etcd.increment('n', 3, options)).rejects.toThrow(/belongs to another request/);
  });

  it('keeps the lease that its first attempt has chosen', async () => {
    const grant = async () => (await send('POST', '/v3/lease/grant', '{"TTL":"99"}', 'grant')).ID;
    expect(await grant()).toBe(await grant());
    const put = () => etcd.put('ttl', '1', { ttl: 99, idempotencyKey: 'put' });
    expect(await put()).toEqual(await put());
    const byUrl = async (value: string) =>
      (await send('PUT', '/v3/keys/u?ttl=99', value, 'url')).status;
    expect([await byUrl('1'), await byUrl('1'), await byUrl('2')]).toEqual([201, 201, 400]);
    expect(await etcd.get('u')).toBe('1');
  });

  it('takes effect once if a new client loses its first response', async () => {
    let isFirst = true;
    const fetch = async (url: string, init?: RequestInit) => {
      const response = await cluster.binding.fetch(url, init);
      if (!isFirst) return response;
      isFirst = false;
      throw new TypeError('terminated');
    };
    using lossy = new Etcd({ binding: { fetch } });
    expect(await lossy.put('lost').getPrevious()).toMatchObject({ previous: null });
    expect(await etcd.get('lost').kv()).toMatchObject({ version: 1 });
  });

  /** A client whose first put fails at once, and arrives when the test sends it. */
  function delaying(refusesRepeats = false) {
    const late: (() => Promise<Response>)[] = [];
    const fetch = async (url: string, init: RequestInit = {}) => {
      if (refusesRepeats && new Headers(init.headers).has('idempotency-since')) {
        return Response.json({ code: 2, message: 'forgotten' }, { status: 500 });
      }
      if (late.length > 0 || !url.endsWith('/put')) return cluster.binding.fetch(url, init);
      late.push(() => cluster.binding.fetch(url, { ...init, signal: null }));
      throw new TypeError('terminated');
    };
    return { late, client: new Etcd({ binding: { fetch } }) };
  }

  it('of a presence does not undo a later update', async () => {
    const { late, client } = delaying();
    using page = client;
    await using presence = await page.presence('present', 'old');
    await presence.update('new');
    expect((await late[0]?.())?.status).toBe(200);
    expect(await etcd.get('present')).toBe('new');
  });

  it('of a presence does not end it by an unknown outcome', async () => {
    using page = delaying(true).client;
    await using _ = await page.presence('returned', 'here');
    expect(await etcd.get('returned')).toBe('here');
  });

  it.each(['fetch', 'session'] as const)(
    'outlasts a crash of the leader by %s',
    async (transport) => {
      const client = cluster.client({ transport, timeoutMs: 50_000 });
      const leader = await cluster.leader();
      let stopped: Promise<void> | undefined;
      const caller = async () => {
        for (let i = 0; i < 3; i++) {
          const { value } = await client.increment(transport);
          if (value === 20) stopped = cluster.stop(leader);
        }
      };
      await Promise.all(Array.from({ length: 16 }, caller));
      await stopped;
      expect(await etcd.get(transport)).toBe('48');
      await cluster.start(leader);
    },
  );
});

describe('a retry', () => {
  async function shopWith(name: string, limits: object): Promise<Etcd> {
    await etcd.clusters.create(name, { limits });
    return etcd.cluster(name);
  }

  it('gets the first result from a full cluster', async () => {
    const shop = await shopWith('full', { bytes: 1_000_000 });
    const pay = (idempotencyKey: string) =>
      shop.put('paid', 'x'.repeat(90_000), { idempotencyKey });
    const first = await pay('first');
    const fill = async () => {
      for (let i = 0; ; i++) await shop.put(`file/${i}`, 'x'.repeat(50_000));
    };
    await expect(fill()).rejects.toThrow(/space exceeded/);
    expect((await pay('first')).revision).toBe(first.revision);
    await expect(pay('second')).rejects.toMatchObject({ code: 8, outcome: 'none' });
  });

  it('gets the first result beyond the limit on requests', async () => {
    await shopWith('limited', { requestsPerSecond: 1 });
    const pay = (key: string) =>
      send('POST', '/clusters/limited/v3/kv/increment', '{"key_utf8":"n"}', key);
    expect(await pay('first')).toMatchObject({ value: '1' });
    const [, other, again] = await Promise.all([pay('second'), pay('third'), pay('first')]);
    expect([other, again]).toMatchObject([{ status: 429 }, { status: 200, value: '1' }]);
  });

  it.each([1, 3] as const)('of a new client works at %i busy members', async (members) => {
    // The record of this quota has room for some hundred keys.
    const variables = { ETCD_QUOTA_BACKEND_BYTES: '500000', EDGETCD_QUIESCE_AFTER: '0' };
    await using busy = await createCluster({ members, variables });
    const others = busy.client({ transport: 'session' });
    const crowd = () => Promise.all(Array.from({ length: 500 }, () => others.put('k', '')));
    const displace = async () => {
      await crowd();
      await busy.clock.advance(200);
      await crowd();
    };
    const increment = (lose: (send: () => Promise<Response>) => Promise<unknown>) => {
      let isFirst = true;
      const fetch = async (url: string, init?: RequestInit) => {
        if (!isFirst) return busy.binding.fetch(url, init);
        isFirst = false;
        await lose(() => busy.binding.fetch(url, init));
        throw new TypeError('terminated');
      };
      return new Etcd({ binding: { fetch }, timeoutMs: 50_000 }).increment('n');
    };
    await displace();
    await busy.clock.advance(20_000);
    if (members === 1) await busy.stop('m1').then(() => busy.start('m1'));
    expect(await increment(async () => {})).toMatchObject({ value: 1 });
    // Now the cluster has applied the first attempt, and has dropped its key.
    const dropped = increment((send) => send().then(displace));
    await expect(dropped).rejects.toMatchObject({ outcome: 'unknown' });
    expect(await others.get('n')).toBe('2');
  });
});
