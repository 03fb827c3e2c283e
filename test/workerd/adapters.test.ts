import { env } from 'cloudflare:workers';
import fc from 'fast-check';
import Keyv, { type KeyvStoreAdapter } from 'keyv';
import { afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { KeyvEdgetcd } from '../../src/client/adapters/keyv.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import { Etcd } from '../../src/client/index.ts';
import { pause } from '../../src/shared/lib/timers.ts';

/** A deployment in another isolate, because the tests change the clock of this one. */
const etcd = new Etcd({ binding: env.DEPLOYMENT, timeoutMs: 30_000 });
beforeAll(() => etcd.put('ready', 'yes'));
afterEach(() => void vi.useRealTimers());

const leaseCount = async () => (await etcd.call('/v3/lease/leases', {})).leases.length;

/** Mostly what Workers KV accepts, and sometimes what it refuses. */
const mostly = <T>(valid: fc.Arbitrary<T>, ...invalid: T[]) =>
  fc.oneof({ arbitrary: valid, weight: 15 }, { arbitrary: fc.constantFrom(...invalid), weight: 1 });

/** None is a number: the runtime leaves those out of the result of several keys. */
const NAMES = ['a', 'a/', 'a/b', 'a%2Fb', 'b c', 'x7', 'é', '\uff5e', '😀', 'k'.repeat(512)];
const key = mostly(fc.constantFrom(...NAMES), '', '.', '..', 'é'.repeat(257));

/** A stream can be read only once, so each namespace gets a value of its own. */
const value = fc.oneof(
  fc.oneof(fc.json({ maxDepth: 1 }), fc.string({ unit: 'grapheme' })).map((text) => () => text),
  fc.uint8Array().map((bytes) => () => bytes.slice().buffer),
  fc.uint8Array({ minLength: 2 }).map((bytes) => () => new DataView(bytes.slice().buffer, 1)),
  fc.json({ maxDepth: 1 }).map((text) => () => new Blob([text]).stream()),
  fc.constantFrom<unknown>(7, null, {}).map((other) => () => other as string),
);

const putOptions = fc.record(
  {
    expiration: mostly(fc.integer({ min: 2_100_000_000, max: 2_100_000_009 }), 1),
    expirationTtl: mostly(fc.constantFrom(3_600, 7_200.5), 59, -1),
    metadata: mostly<unknown>(fc.jsonValue({ maxDepth: 1 }), 'é'.repeat(512)),
  },
  { requiredKeys: [] },
);

const type = mostly(fc.constantFrom('text', 'json', 'arrayBuffer', 'stream', undefined), 'blob');
const getOptions = fc.oneof(type, fc.record({ type, cacheTtl: mostly(fc.constant(60), 29) }));
const keys = mostly(fc.array(key, { maxLength: 4 }), Array(100).fill('a'), Array(101).fill('a'));
const listOptions = fc.record(
  {
    prefix: mostly(fc.constantFrom('', 'a', 'a/', 'é', 'z', null), 'k'.repeat(513)),
    limit: mostly(fc.integer({ min: 0, max: 4 }), 1_001),
  },
  { requiredKeys: [] },
);

/** A method with its arguments. */
const puts = fc.tuple(fc.constant('put'), key, value, putOptions);
const gets = fc.tuple(fc.constantFrom('get', 'getWithMetadata'), fc.oneof(key, keys), getOptions);
const deletions = fc.tuple(fc.constant('delete'), key);
const lists = fc.tuple(fc.constant('list'), listOptions);

function call(kv: KVNamespace, [method, ...given]: readonly unknown[]): Promise<unknown> {
  if (method === 'list') return pagesOf(kv, given[0] as KVNamespaceListOptions);
  const args = given.map((each) => (typeof each === 'function' ? each() : each));
  return Reflect.apply(kv[method as keyof KVNamespace], kv, args);
}

async function pagesOf(kv: KVNamespace, options: KVNamespaceListOptions): Promise<unknown[]> {
  const page = await kv.list(options);
  // The two puts with a time to live may have been in different seconds.
  const keys = page.keys.map(({ expiration: at, ...others }) => ({
    ...others,
    expiration: at && at < 2_100_000_000 ? Math.round((at - Date.now() / 1000) / 3_600) : at,
  }));
  const rest = page.list_complete ? [] : await pagesOf(kv, { ...options, cursor: page.cursor });
  return [{ ...page, keys, cursor: null }, ...rest];
}

/** A result in a form that can be compared. The errors of both have their own words. */
async function outcomeOf(run: () => Promise<unknown>): Promise<unknown> {
  const comparable = async (result: unknown): Promise<unknown> => {
    if (result instanceof ReadableStream) return { stream: await new Response(result).bytes() };
    if (result instanceof ArrayBuffer) return { buffer: new Uint8Array(result) };
    const { value, cacheStatus } = Object(result);
    return cacheStatus === null ? { ...Object(result), value: await comparable(value) } : result;
  };
  try {
    return { result: await comparable(await run()) };
  } catch {
    return 'an error';
  }
}

describe('edgetcd/kv', () => {
  it("responds to random operations as Miniflare's KV does", async () => {
    const ours: KVNamespace = new EtcdKV(etcd.namespace('random/'));
    const operations = fc.sample(fc.oneof(puts, puts, gets, gets, gets, lists, deletions), 250);
    let errors = 0;
    for (const [i, operation] of operations.entries()) {
      const run = (kv: KVNamespace) => outcomeOf(() => call(kv, operation));
      const [expected, actual] = await Promise.all([run(env.KV), run(ours)]);
      expect(actual, `operation ${i}: ${fc.stringify(operation)}`).toEqual(expected);
      if (expected === 'an error') errors++;
    }
    expect(errors).toBeLessThan(operations.length / 2);
  });

  it('shares its values with other clients, whose writes end the attributes', async () => {
    const other = etcd.namespace('shared/');
    const kv = new EtcdKV(other);
    for (const name of ['a', 'b', 'c', 'd']) await kv.put(name, name, { metadata: name });
    expect(await other.get('a')).toBe('a');
    await other.delete().inRange({ start: 'a', end: 'c' });
    await other.put('c', 'new');
    expect(await kv.getWithMetadata('c')).toMatchObject({ value: 'new', metadata: null });
    expect(await pagesOf(kv, { limit: 2 })).toMatchObject([
      { keys: [] },
      { keys: [{ name: 'c' }, { name: 'd', metadata: 'd' }] },
    ]);
  });

  it('hides a key from the second of its expiration on', async () => {
    const kv = new EtcdKV(etcd.namespace('expiring/'));
    const expiration = Math.floor(Date.now() / 1000) + 2;
    // The adapter demands a minute by its own clock, and the member's clock ends the key.
    vi.setSystemTime(Date.now() - 60_000);
    await kv.put('a', 'b', { expiration });
    await kv.put('later', 'b', { expiration: expiration + 600 });
    vi.useRealTimers();
    while (Date.now() <= expiration * 1000) await pause(100);
    expect(await kv.get('a')).toBeNull();
    expect((await kv.list()).keys).toEqual([{ name: 'later', expiration: expiration + 600 }]);
  });

  it('gives a key that expires a deadline, and grants no lease', async () => {
    const kv = new EtcdKV(etcd.namespace('leased/'));
    const options = { expirationTtl: 600 };
    const before = await leaseCount();
    for (const name of ['kept', 'kept', 'deleted', 'lasting']) await kv.put(name, 'a', options);
    await kv.delete('deleted');
    await kv.put('lasting', 'b');
    await expect(kv.put('kept', new Uint8Array(1_572_864), options)).rejects.toThrow('too large');
    expect(await leaseCount()).toBe(before);
    expect((await etcd.get('leased/kept').kv())?.lease).not.toBe(0n);
    expect([...(await kv.get(['kept', 'lasting'])).values()]).toEqual(['a', 'b']);
  });

  it('stops reading a stream that is too long', async () => {
    const endless = new ReadableStream({ pull: (stream) => stream.enqueue(new Uint8Array(1e5)) });
    await expect(new EtcdKV(etcd).put('a', endless)).rejects.toThrow('at most 1572864');
  });
});

describe('edgetcd/keyv', () => {
  const store = (): KeyvStoreAdapter => new KeyvEdgetcd(etcd.namespace('keyv/'));

  it('gives an entry with a TTL a lease of that time', async () => {
    vi.setSystemTime(Date.now());
    await new Keyv({ store: store(), namespace: 'timed' }).set('a', 'b', 600_000);
    const ID = (await etcd.get('keyv/timed:a').kv())?.lease ?? 0n;
    expect(await etcd.call('/v3/lease/timetolive', { ID })).toMatchObject({ grantedTTL: 600 });
  });

  it('reads more keys than one transaction does', async () => {
    const keyv = new Keyv({ store: store(), namespace: 'many' });
    const names = Array.from({ length: 130 }, (_, i) => String(1000 + i));
    await Promise.all(names.map((name) => keyv.set(name, name)));
    expect(await keyv.getMany(names)).toEqual(names);
    const found: string[] = [];
    for await (const [name] of keyv.iterator?.(undefined) ?? []) found.push(name);
    expect(found).toEqual(names);
  });
});
