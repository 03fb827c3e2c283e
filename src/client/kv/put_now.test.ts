import { describe, expect, it } from 'vitest';
import { failure, type Serve, Servers, well } from '../../../test/support/client/fake_servers.ts';
import { EtcdKV } from '../adapters/kv.ts';
import type { Etcd, PutResult } from '../index.ts';

/** A healthy member that records its requests. */
function recording(): { readonly bodies: [string, object][]; readonly etcd: Etcd } {
  const bodies: [string, object][] = [];
  const serve: Serve = (path, body, init) => {
    bodies.push([path, body]);
    return well(path, body, init);
  };
  return { bodies, etcd: new Servers({ a: serve }).open() };
}

describe('put with a value', () => {
  it('sends the request without an await, also in namespaces', async () => {
    const { bodies, etcd } = recording();
    const sent: Promise<PutResult> = etcd.namespace('a').put('b', 'c', { lease: '7' });
    expect(bodies).toEqual([['/v3/kv/put', { key: 'YWI=', value: 'Yw==', lease: '7' }]]);
    expect(sent).toBeInstanceOf(Promise);
    expect(await sent).toEqual({ revision: 5, previous: null });
  });

  it('sends nothing without a value until the await', async () => {
    const { bodies, etcd } = recording();
    const put = etcd.put('a').value('b');
    expect(bodies).toEqual([]);
    await put;
    expect(bodies.length).toBe(1);
  });

  it.each<[string, unknown, object | undefined, RegExp]>([
    ['a value that is undefined', undefined, undefined, /values are text/],
    ['an object', {}, undefined, /json\(\)/],
    ['an object with a time to live', {}, { ttl: 9 }, /json\(\)/],
    ['a time to live of 0', 'b', { ttl: 0 }, /ttl is 0: it must be more/],
    ['a time to live that is text', 'b', { ttl: 'x' }, /ttl is x/],
    ['a lease besides a time to live', 'b', { ttl: 9, lease: 7n }, /either ttl or lease/],
    ['a lease id that has lost digits', 'b', { lease: 2 ** 60 }, /decimal digits as text/],
  ])('rejects %s, and sends nothing', async (_, value, options, message) => {
    const { bodies, etcd } = recording();
    const put = etcd.put('a', value as string, options);
    await expect(put).rejects.toThrow(message);
    expect(bodies).toEqual([]);
  });

  it('sends a deadline in one call, in a form that etcd rejects', async () => {
    const { bodies, etcd } = recording();
    await etcd.put('a', 1, { ttl: 59.2 });
    await etcd.put('a', 1, { expiresAt: new Date(2e12) });
    const put = { key: 'YQ==', value: 'MQ==', lease: '-1', ignore_lease: true };
    expect(bodies.map(([, body]) => body)).toEqual([
      { ...put, ttl_ms: '59200' },
      { ...put, deadline_ms: '2000000000000' },
    ]);
  });
});

describe('a put with a time to live, at a server without deadlines', () => {
  /** @param code of the error for a put with a lease; 0: none */
  function earlier(code = 0) {
    const bodies: Record<string, unknown>[] = [];
    const servers = new Servers({
      a: (path, body, init) => {
        bodies.push(body);
        const refuse = (code: number, message: string) =>
          Response.json({ code, message }, { status: 400 });
        if ('ignore_lease' in body) return refuse(3, 'etcdserver: lease is provided');
        if (code && path === '/v3/kv/put') return refuse(code, 'etcdserver: no');
        return path === '/v3/lease/grant' ? Response.json({ ID: '7' }) : well(path, body, init);
      },
    });
    const asked = () => servers.asked.map((each) => each.split('/').at(-1));
    return { bodies, asked, etcd: servers.open() };
  }

  it('attaches the key to a lease of whole seconds', async () => {
    const { bodies, etcd } = earlier();
    await etcd.put('a', 1, { ttl: 59.2 });
    expect(bodies.slice(1)).toEqual([{ TTL: '60' }, { key: 'YQ==', value: 'MQ==', lease: '7' }]);
  });

  it.each([
    ['revokes that lease if the put was not done', 3, ['put', 'grant', 'put', 'revoke']],
    ['keeps that lease if the put may have been done', 2, ['put', 'grant', 'put']],
  ])('%s', async (_, code, expected) => {
    const { asked, etcd } = earlier(code);
    expect(await failure(etcd.put('a', 'b', { ttl: 60 }))).toMatchObject({ code });
    expect(asked()).toEqual(expected);
  });

  it('fails if the caller wants no lease', async () => {
    const put = earlier().etcd.put('a', 'b', { ttl: 60, leaseFallback: false });
    expect(await failure(put)).toMatchObject({ code: 12, outcome: 'none' });
  });
});

describe('a transaction', () => {
  it('rejects a put that was already sent', () => {
    const { etcd } = recording();
    const sent = etcd.put('a', 'b');
    expect(() => etcd.txn().then(sent as never)).toThrow('put(key).value(value)');
  });
});

describe('an expiry in the spelling of another store', () => {
  const names = [
    'expirationTtl',
    'expiration',
    'expireIn',
    'expires',
    'ex',
    'PX',
    'exat',
    'TTL',
    'ttlMs',
    'maxAge',
  ];

  it.each([...names.map((name) => ({ [name]: 60 })), 60, 'EX', new Date(0)])(
    'is refused: %j',
    async (options) => {
      const { bodies, etcd } = recording();
      await expect(etcd.put('a', 'b', options as never)).rejects.toThrow('write { ttl: seconds }');
      expect(() => etcd.increment('a', 1, options as never)).toThrow('write { ttl: seconds }');
      expect(bodies).toEqual([]);
    },
  );

  it('includes ttl itself, where a write would ignore it', async () => {
    const { bodies, etcd } = recording();
    const options = { ttl: 60 } as never;
    await expect(etcd.put('a').options(options).exec()).rejects.toThrow('call ttl(seconds)');
    expect(() => etcd.txn().options(options)).toThrow('of each put');
    await expect(etcd.update('a', () => 'b', { ex: 60 } as never)).rejects.toThrow('the option ex');
    await expect(new EtcdKV(etcd).put('a', 'b', options)).rejects.toThrow(
      '{ expirationTtl: seconds }',
    );
    expect(bodies).toEqual([]);
  });

  it.each([{ ttl: 60, expirationTtl: 60 }, { ex: undefined }, { throttle: 1, context: 'a' }])(
    'does not include %j',
    async (options) => {
      expect(await recording().etcd.put('a', 'b', options as never)).toHaveProperty('revision');
    },
  );
});
