import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { changedRecords } from '../../src/browse/changes.ts';
import { currentRevision, keysAt, keysWith, revisionAfterExpiry } from '../../src/browse/keys.ts';
import { KeyvEdgetcd } from '../../src/client/adapters/keyv.ts';
import { EtcdKV } from '../../src/client/adapters/kv.ts';
import type { Namespace, Operation } from '../../src/client/index.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { builtModule } from '../support/testing/build.ts';

const { createCluster } = await builtModule();
const cluster = await createCluster({ members: 1 });
afterAll(() => cluster.close());
const etcd = cluster.client();

it.each(['Ascend', 'Descend'] as const)('other clients continue a list: %s', async (order) => {
  const keys = [[], [0], [0, 0], [97], [251, 255], [255, 255, 255]].map((key) =>
    Uint8Array.from(key),
  );
  for (const key of keys) await etcd.namespace('bytes/').put(key, '');
  for (const neighbour of ['bytes', 'bytes0']) await etcd.put(neighbour, '');
  const pages: Uint8Array[][] = [];
  let cursor: string | null = null;
  do {
    const list = cluster.client().namespace('bytes/').getAll().sort('Key', order).limit(1);
    const page = await list.page(cursor);
    pages.push(page.kvs.map(({ keyBytes }) => Uint8Array.from(keyBytes)));
    cursor = page.cursor;
    expect(cursor ?? 'end').toMatch(/^[\w-]+$/);
  } while (cursor !== null);
  expect(pages).toEqual((order === 'Ascend' ? keys : keys.toReversed()).map((key) => [key]));
});

it('a page shows the present, or the revision that the app names', async () => {
  for (const key of ['a/1', 'a/2', 'a/3']) await etcd.put(key, '');
  const list = etcd.getAll().prefix('a/').limit(1);
  const { cursor, revision } = await list.page();
  await etcd.delete().key('a/2');
  expect((await list.page(cursor)).kvs[0]?.key).toBe('a/3');
  expect((await list.revision(revision).page(cursor)).kvs[0]?.key).toBe('a/2');
});

it('rejects a cursor of other keys or of another order', async () => {
  for (const key of ['b/1', 'b/2']) await etcd.put(key, '');
  const list = (prefix = 'b/') => etcd.getAll().prefix(prefix).limit(1);
  const { cursor } = await list().page();
  for (const other of [list('a/'), list('c/'), list().sort('Key', 'Descend')]) {
    await expect(other.page(cursor)).rejects.toThrow('the cursor is not');
  }
  await expect(list().page('not a cursor')).rejects.toThrow('the cursor is not');
  await expect(list().sort('Mod', 'Ascend').page()).rejects.toThrow("only by 'Key'");
});

it.each([0, -1, Number.NaN, Infinity])('a page with the limit %d has 100 keys', async (limit) => {
  const puts = Array.from({ length: 101 }, (_, i) => etcd.put(`c/${i}`).value(''));
  await etcd
    .txn()
    .then(...puts)
    .commit();
  const { kvs, cursor } = await etcd.getAll().prefix('c/').limit(limit).page();
  expect([kvs.length, cursor]).toEqual([100, expect.any(String)]);
});

it('a page has fewer keys if their values do not fit into a response', async () => {
  for (let i = 10; i < 28; i++) await etcd.put(`large/${i}`, 'x'.repeat(1_500_000));
  const list = etcd.getAll().prefix('large/');
  const first = await list.page();
  const second = await list.page(first.cursor);
  expect([first.kvs.length, second.kvs.length, second.cursor]).toEqual([13, 5, null]);
  await etcd.delete().prefix('large/');
});

async function rowsRead(): Promise<number> {
  const metrics = await etcd.maintenance.metrics();
  return Number(/^edgetcd_storage_rows_read_total (\S+)$/m.exec(metrics)?.[1]);
}

it.each<[string, (keys: Namespace) => Promise<unknown>]>([
  ['exists()', (keys) => keys.get('99').exists()],
  ['page()', (keys) => keys.getAll().limit(5).page()],
  ['keys()', (keys) => keys.getAll().limit(5).keys()],
  ['strings()', (keys) => keys.getAll().limit(5).strings()],
  ['a list of Workers KV', (keys) => new EtcdKV(keys).list({ limit: 5 })],
  ["Keyv's iterator", (keys) => new KeyvEdgetcd(keys).iterator().next()],
])('%s does not count the other keys', async (name, read) => {
  const keys = etcd.namespace(`${name}/`);
  for (let at = 0; at < 500; at += 100) {
    const puts = Array.from({ length: 100 }, (_, i) => keys.put(`${at + i}`).value(''));
    await keys
      .txn()
      .then(...puts)
      .commit();
  }
  // It flushes the keys.
  await etcd.call('/v3/maintenance/defragment', {});
  const before = await rowsRead();
  await read(keys);
  expect((await rowsRead()) - before).toBeLessThan(400);
});

describe('pages at the revision of the first page have no expired key', () => {
  const LASTING = 510;
  const offers = keysWith(utf8('offers/'));

  /** More overdue keys than one command deletes, behind more lasting keys than a first page has. */
  async function afterMassExpiry() {
    const own = await createCluster({ members: 1 });
    onTestFinished(() => own.close());
    const etcd = own.client();
    const fill = async (count: number, put: (i: number) => Operation) => {
      const puts = Array.from({ length: count }, (_, i) => put(i));
      while (puts.length > 0)
        await etcd
          .txn()
          .then(...puts.splice(0, 100))
          .commit();
      return currentRevision(etcd, offers);
    };
    const before = await fill(LASTING, (i) => etcd.put(`offers/a${i}`).value('1'));
    await fill(600, (i) => etcd.put(`offers/b${i}`).value('1').ttl(60));
    await own.clock.advance(61_000);
    return { etcd, binding: own.binding, before };
  }

  it.each(['?prefix', '?prefix&keys_only&serializable'])('in /v3/keys%s', async (first) => {
    const { binding } = await afterMassExpiry();
    let count = 0;
    for (let query: string | undefined = first; query; ) {
      const response = await binding.fetch(`http://etcd/v3/keys/offers/${query}`);
      const page = (await response.json()) as { kvs: unknown[]; next?: string };
      count += page.kvs.length;
      query = page.next;
    }
    expect(count).toBe(LASTING);
  });

  it("in the console's search", async () => {
    const { etcd } = await afterMassExpiry();
    let count = 0;
    for await (const _ of keysAt(etcd, offers)) count++;
    expect(count).toBe(LASTING);
  });

  it('in the comparison of `diff` and `restore`', async () => {
    const { etcd, before } = await afterMassExpiry();
    const now = await revisionAfterExpiry(etcd, offers);
    const changes: unknown[] = [];
    for await (const pairs of changedRecords(etcd, offers, [before, now])) changes.push(...pairs);
    expect(changes).toEqual([]);
  });
});
