import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { header, Servers } from '../../test/support/client/fake_servers.ts';
import type { Etcd } from './index.ts';
import { type EncodedRange, KeySpace, narrowed } from './key_space.ts';

/** A client, and the bodies of its requests. */
function recorded(answer: object = {}): { etcd: Etcd; bodies: Record<string, unknown>[] } {
  const bodies: Record<string, unknown>[] = [];
  const servers = new Servers({
    a: (_path, body) => {
      bodies.push(body);
      return { header, ...answer };
    },
  });
  return { etcd: servers.open(), bodies };
}

describe('two selections of keys', () => {
  const bytes = fc.array(fc.constantFrom(0, 1, 255), { minLength: 1, maxLength: 2 });
  const key = bytes.map((each) => Uint8Array.from(each));
  const space = new KeySpace(new Uint8Array(0));
  const selection = fc.oneof(
    key.map((each) => space.key(each)),
    key.map((each) => space.prefix(each)),
    fc.record({ start: key, end: key }).map((each) => space.range(each)),
    fc.constant(space.all),
  );
  const longer = (keys: string[]) =>
    keys.flatMap((k) => ['00', '01', '02', 'ff'].map((b) => k + b));
  const keys = [longer(['']), longer(longer([''])), longer(longer(longer([''])))].flat();
  const keysOf = (range: EncodedRange) => {
    const [start = '', end = ''] = [range.key, range.rangeEnd ?? []].map((each) =>
      Buffer.from(each).toString('hex'),
    );
    return keys.filter((k) => (end ? k >= start && (end === '00' || k < end) : k === start));
  };

  it('select the keys that they have in common, or throw if there are none', () => {
    const check = (one: EncodedRange, other: EncodedRange) => {
      const common = keysOf(one).filter((each) => keysOf(other).includes(each));
      if (common.length === 0) expect(() => narrowed(one, other)).toThrow(TypeError);
      else expect(keysOf(narrowed(one, other))).toEqual(common);
    };
    fc.assert(fc.property(selection, selection, check), { numRuns: 500 });
  });

  it('stay within the prefix in a read, a deletion and a watch, in either order', async () => {
    const { etcd, bodies } = recorded();
    const rest = { start: 'a/2', end: '~' };
    await etcd.getAll().prefix('a/').inRange(rest);
    await etcd.delete().inRange(rest).prefix('a/').all();
    const watching = etcd.watch().prefix('a/').inRange(rest).create();
    await watching.catch(() => {});
    const range = { key: btoa('a/2'), range_end: btoa('a0') };
    expect(bodies).toMatchObject([range, range, { create_request: range }]);
    expect(() => etcd.delete().key('a').key('b')).toThrow('none is left');
  });
});

describe('a write', () => {
  it.each<[string, (etcd: Etcd) => Promise<unknown> & { exec(): Promise<unknown> }]>([
    ['put', (etcd) => etcd.put('a').value('1')],
    ['deletion', (etcd) => etcd.delete().key('a')],
    ['increment', (etcd) => etcd.increment('a')],
  ])('settles once, and exec() sends it again: %s', async (_, build) => {
    const { etcd, bodies } = recorded();
    const write = build(etcd);
    const [first, second] = await Promise.all([write.catch(() => {}), write.finally(), write]);
    expect([bodies.length, second === first, (await write) === first]).toEqual([1, true, true]);
    await write.exec();
    expect(bodies.length).toBe(2);
  });

  it('is another one after a change', async () => {
    const { etcd, bodies } = recorded();
    const put = etcd.put('a');
    await put.value('1');
    await put.value('2');
    expect(bodies.map(({ value }) => atob(`${value}`))).toEqual(['1', '2']);
  });
});

describe('the methods of a builder', () => {
  it('keep earlier options', async () => {
    const { etcd, bodies } = recorded();
    const signal = AbortSignal.abort(new Error('lost'));
    const builders = [etcd.get('a'), etcd.put('a'), etcd.delete().all(), etcd.txn()];
    for (const builder of builders) {
      builder.options({ signal });
      builder.options({ timeoutMs: 1_000 });
      await expect('commit' in builder ? builder.commit() : builder.exec()).rejects.toThrow('lost');
    }
    expect(bodies).toEqual([]);
  });

  it('keep the lease of a put in a transaction', () => {
    const lease = recorded().etcd.lease(10);
    expect(lease.put('a').op()).toMatchObject({ requestPut: { lease: lease.id } });
  });

  it('count only the keys that pass a filter', async () => {
    const { etcd } = recorded({ count: '5', kvs: [{ key: btoa('a') }] });
    expect(await etcd.getAll().minModRevision(3).count()).toBe(1);
  });

  it.each<[string, (etcd: Etcd) => PromiseLike<unknown>]>([
    ['the start of a watch', (etcd) => etcd.watch().startRevision(NaN).create({ timeoutMs: 50 })],
    ['the revision of a read', (etcd) => etcd.get('a').revision(NaN)],
    ['a filter', (etcd) => etcd.getAll().maxModRevision(NaN)],
    ['a comparison', (etcd) => etcd.if('a', 'Mod', '==', 'abc').commit()],
  ])('do not take NaN for an absent number: %s', async (_, send) => {
    const { etcd, bodies } = recorded();
    await expect(Promise.resolve(send(etcd))).rejects.toThrow(/is NaN/);
    expect(bodies).toEqual([]);
  });

  const { signal } = new AbortController();
  it.each<[string, (etcd: Etcd) => unknown]>([
    ['a value and touch', (etcd) => etcd.put('a').value('').touch()],
    ['touch and a value', (etcd) => etcd.put('a').touch().json(1)],
    ['two leases', (etcd) => etcd.lease(10).put('a').lease(7n)],
    ['both filters', (etcd) => etcd.watch().only('put').ignore('put')],
    ['an unknown type of event', (etcd) => etcd.watch().only('PUT' as never)],
    ['an unknown type to ignore', (etcd) => etcd.watch().ignore('PUT' as never)],
    ['options of a put in a transaction', (etcd) => etcd.put('a').options({ signal }).op()],
    ['options of a get there', (etcd) => etcd.get('a').options({ timeoutMs: 1 }).op()],
    ['options of a deletion there', (etcd) => etcd.delete().all().options({ signal }).op()],
    ['a key of an increment there', (etcd) => etcd.increment('a', 1, { idempotencyKey: 'k' }).op()],
    ['options of a nested transaction', (etcd) => etcd.txn().options({ signal }).op()],
    ['no value to compare', (etcd) => etcd.txn().and('a', 'Mod', '==', undefined as never)],
    ['an unknown operator', (etcd) => etcd.if('a', 'Mod', '>=' as never, 1)],
    ['an unknown column', (etcd) => etcd.if('a', 'mod' as never, '>', 1)],
    ['an unknown order', (etcd) => etcd.getAll().sort('Key', 'desc' as never)],
  ])('throw where one would have no effect: %s', (_, build) => {
    expect(() => build(recorded().etcd)).toThrow(TypeError);
  });
});
