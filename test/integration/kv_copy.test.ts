import { afterAll, expect, it, vi } from 'vitest';
import { copyKV, EtcdKV, type PutOptions } from '../../src/client/adapters/kv.ts';
import { platformLimits } from '../../src/shared/config/platform.ts';
import { kvCopyLimits, kvLimits } from '../../src/shared/config/workers_kv.ts';
import { builtModule } from '../support/testing/build.ts';

/** The cases of Workers KV's manual. test/e2e/move_from_kv.test.ts has a real binding. */

const { createCluster } = await builtModule();
const cluster = await createCluster({ members: 1 });
const etcd = cluster.client({ timeoutMs: 60_000 });
afterAll(() => cluster.close());

const storeAt = (prefix: string) => new EtcdKV(etcd.namespace(prefix));
const inSeconds = (seconds: number) => Math.floor(Date.now() / 1_000) + seconds;
const CHUNK_BYTES = 65_536;

type Stored = PutOptions & { readonly bytes: number };

/** Workers KV with values of zeros. A null is a deleted key, which still takes room in a page. */
class FakeKV {
  readonly stored: Record<string, Stored | null>;
  readonly used = { operations: 0, bytes: 0, open: 0, openMax: 0 };

  constructor(stored: Record<string, Stored | null> = {}) {
    this.stored = stored;
  }

  async list({ limit, cursor = '0' }: { limit: number; cursor?: string }) {
    this.used.operations++;
    const [all, end] = [Object.entries(this.stored), Number(cursor) + limit];
    const keys = all
      .slice(Number(cursor), end)
      .flatMap(([name, stored]) =>
        stored ? [{ name, ...(stored.expiration && { expiration: stored.expiration }) }] : [],
      );
    return { keys, list_complete: end >= all.length, cursor: String(end) };
  }

  async getWithMetadata(key: string) {
    const { used } = this;
    used.operations++;
    const stored = this.stored[key];
    if (!stored) return { value: null, metadata: null };
    used.openMax = Math.max(used.openMax, ++used.open);
    let left = stored.bytes;
    const cancel = () => void used.open--;
    const pull = (controller: ReadableStreamDefaultController) => {
      const length = Math.min(left, CHUNK_BYTES);
      left -= length;
      used.bytes += length;
      if (length > 0) return controller.enqueue(new Uint8Array(length));
      controller.close();
      cancel();
    };
    return {
      value: new ReadableStream({ pull, cancel }, { highWaterMark: 0 }),
      metadata: stored.metadata,
    };
  }

  async put(key: string, value: ArrayBufferView, options: PutOptions) {
    this.used.operations++;
    this.stored[key] = { bytes: value.byteLength, ...options };
  }
}

const filled = (count: number, bytes = 1) =>
  new FakeKV(Object.fromEntries(Array.from({ length: count }, (_, i) => [`k${i}`, { bytes }])));

it('goes on after an empty page with a cursor', async () => {
  const [source, target] = [new FakeKV({ a: null, b: null, c: { bytes: 0 } }), storeAt('empty/')];
  const { cursor, copied } = await copyKV(source, target, { limit: 2 });
  expect(copied).toEqual([]);
  expect(await copyKV(source, target, { limit: 2, cursor })).toMatchObject({
    copied: ['c'],
    cursor: null,
  });
  expect(await target.get('c')).toBe('');
});

it('reports the same keys in a dry run as in the copy', async () => {
  const { valueBytesMax } = kvCopyLimits;
  const name = 'z'.repeat(kvLimits.keyBytesMax);
  const attributes = {
    expiration: inSeconds(3_600),
    metadata: 'm'.repeat(kvLimits.metadataBytesMax - 2),
  };
  const source = new FakeKV({
    exists: { bytes: 1 },
    gone: { bytes: 1 },
    expiring: { bytes: 1, expiration: inSeconds(59) },
    'too-large': { bytes: valueBytesMax + 1 },
    [name]: { bytes: valueBytesMax, ...attributes },
  });
  const page = await source.list({ limit: 5 });
  vi.spyOn(source, 'list').mockResolvedValue(page);
  source.stored['gone'] = null;
  const target = storeAt('n'.repeat(512));
  await target.put('exists', 'own');
  const skipped = ['exists', 'gone', 'expiring', 'too-large'].map((key) => ({ key, reason: key }));
  const result = { copied: [name], bytes: valueBytesMax, skipped, cursor: null };
  expect(await copyKV(source, target, { dryRun: true })).toEqual(result);
  expect((await target.list()).keys).toEqual([{ name: 'exists' }]);
  expect(await copyKV(source, target)).toEqual(result);
  expect((await target.list()).keys).toEqual([{ name: 'exists' }, { name, ...attributes }]);
});

it('keeps a key that the app writes during the step, unless it is to overwrite', async () => {
  const [source, target] = [filled(1), storeAt('race/')];
  vi.spyOn(source, 'getWithMetadata').mockImplementationOnce(async (key) => {
    await target.put(key, 'newer', { metadata: 1 });
    return source.getWithMetadata(key);
  });
  expect((await copyKV(source, target)).skipped).toEqual([{ key: 'k0', reason: 'exists' }]);
  expect(await target.getWithMetadata('k0')).toMatchObject({ value: 'newer', metadata: 1 });
  await copyKV(source, target, { overwrite: true });
  expect(await target.getWithMetadata('k0')).toMatchObject({ value: '\0', metadata: null });
});

it.each([200, 2_000])('takes 301 operations for a step of %i keys', async (count) => {
  const [source, target] = [filled(count), new FakeKV()];
  await copyKV(source, target);
  expect(source.used.operations + target.used.operations).toBe(301);
  expect(source.used.openMax).toBeLessThan(platformLimits.connectionsMax);
});

it('reads no large value to its end, and leaves no stream open', async () => {
  const [source, target] = [filled(20, 25 << 20), filled(10, 25 << 20)];
  expect((await copyKV(source, target)).skipped).toHaveLength(20);
  expect(source.used.bytes).toBeLessThanOrEqual(10 * kvLimits.valueBytesMax);
  expect([source.used.open, target.used.open, target.used.bytes]).toEqual([0, 0, 0]);
});

it('fails with the error of a put once no write is in flight, and can be repeated', async () => {
  const [source, target] = [filled(20), storeAt('failed/')];
  const put = vi.spyOn(target, 'put').mockRejectedValueOnce(new Error('429 Too Many Requests'));
  await expect(copyKV(source, target, { overwrite: true })).rejects.toThrow('429');
  expect(put.mock.settledResults.map(({ type }) => type)).not.toContain('incomplete');
  expect((await copyKV(source, target)).copied).toHaveLength(21 - kvCopyLimits.parallelKeys);
  expect((await target.list()).keys).toHaveLength(20);
});

it('takes back all that Workers KV accepts, and reports the rest', async () => {
  const [source, target] = [storeAt('back/'), new FakeKV()];
  await source.put('full', new Uint8Array(kvLimits.valueBytesMax - 100));
  await source.put('decades', '', { expirationTtl: 1e9 });
  await source.put('century', '', { expirationTtl: 3.2e9 });
  await etcd.put('back/..', '');
  await etcd.put(Uint8Array.of(...Buffer.from('back/x'), 0xfe), '');
  const { copied, skipped } = await copyKV(source, target);
  expect(copied).toEqual(['decades', 'full']);
  expect(skipped.map(({ reason }) => reason)).toEqual(['invalid', 'invalid', 'gone']);
  expect(target.stored['decades']?.expirationTtl).toBeCloseTo(1e9, -3);
});

it("reports a value above the cluster's own limit", async () => {
  await using small = await createCluster({
    members: 1,
    variables: { ETCD_MAX_REQUEST_BYTES: '100000' },
  });
  const source = new FakeKV({ a: { bytes: 110_000 }, b: { bytes: 1_000_000 } });
  const { skipped } = await copyKV(source, new EtcdKV(small.client()));
  expect(skipped.map(({ reason }) => reason)).toEqual(['too-large', 'too-large']);
});

it('refuses wrong arguments before its first operation', async () => {
  const source = filled(1);
  const copy = (options: object) => copyKV(source, new FakeKV(), options);
  await expect(copy({ dryrun: true })).rejects.toThrow('no option dryrun');
  await expect(copy({ overwrite: 'false' })).rejects.toThrow('must be a boolean');
  await expect(copy({ limit: 1_000 })).rejects.toThrow('at most 100');
  await expect(copyKV(source, etcd as never)).rejects.toThrow('two KV namespaces');
  expect(source.used.operations).toBe(0);
});
