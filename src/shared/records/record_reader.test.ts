import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { KeyValue } from '../api/gen/messages.ts';
import { mapKey, utf8 } from '../lib/bytes.ts';
import type { KeyRecord } from './record.ts';
import { RecordReader } from './record_reader.ts';
import { attributeKeyIn } from './second_key.ts';
import type { Range, Source } from './source.ts';

function kvOf(key: Uint8Array, value = 'v'): KeyValue {
  return { key, value: utf8(value), createRevision: 2, modRevision: 2, version: 1, lease: 0n };
}

/** A source that counts its work. */
function storeOf(kvs: readonly KeyValue[], isDenied = (_: Range) => false) {
  const sorted = kvs.map((kv) => ({ name: mapKey(kv.key), kv }));
  sorted.sort((a, b) => (a.name < b.name ? -1 : 1));
  const work = { ranges: 0, valueBytes: 0 };
  const source: Source = {
    hasLease: async () => true,
    read: async (ranges) =>
      ranges.map((range) => {
        work.ranges++;
        if (isDenied(range)) return null;
        const { key, rangeEnd, limit = 1, keysOnly } = range;
        const [from, to] = [mapKey(key), rangeEnd ? mapKey(rangeEnd) : `${mapKey(key)}\0`];
        const all = sorted.filter(({ name }) => from <= name && name < to).map(({ kv }) => kv);
        const page = all.slice(0, limit).map((kv) => (keysOnly ? kvOf(kv.key, '') : kv));
        for (const { value } of page) work.valueBytes += value.length;
        return { kvs: page, more: all.length > limit };
      }),
  };
  return { reader: new RecordReader(source, 2), work };
}

it('finds the metadata of any keys, however they lie among others', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', 'c', '/'), minLength: 1, maxLength: 7 });
  const names = fc.uniqueArray(text, { minLength: 1, maxLength: 600, size: 'max' });
  const numbers = fc.record({
    step: fc.constantFrom(1, 2, 9, 40),
    rarity: fc.integer({ min: 1, max: 200 }),
  });
  const property = fc.asyncProperty(
    names,
    numbers,
    fc.boolean(),
    async (all, { step, rarity }, denies) => {
      const entries = all.map((name, at) => {
        const namespaceBytes = at % rarity === 0 ? (at / rarity) % name.length : undefined;
        return { key: utf8(name), namespaceBytes };
      });
      const kvs = entries.flatMap(({ key, namespaceBytes }) => [
        kvOf(key),
        ...(namespaceBytes === undefined
          ? []
          : [kvOf(attributeKeyIn(key, namespaceBytes), '{"metadata":1}')]),
      ]);
      // This user may read each key and its metadata, but nothing between two keys.
      const { reader } = storeOf(
        kvs,
        ({ key, rangeEnd }) => denies && !!rangeEnd && key.at(-1) !== 0xff,
      );
      const wanted = entries.filter((_, at) => at % step === 0);
      const found = await reader.versions([...wanted.map(({ key }) => key), utf8('a-missing')]);
      const records: (KeyRecord | null)[] = await reader.describe(found);
      expect(records.pop()).toBeNull();
      expect(
        records.map((each) => ({ key: each?.key, namespaceBytes: each?.metadata?.namespaceBytes })),
      ).toEqual(wanted);
    },
  );
  await fc.assert(property, { numRuns: 60 });
});

const ids = Array.from({ length: 5_000 }, (_, i) => (Math.imul(i, 0x9e3779b1) >>> 0).toString(16));
const orders = ids.map((id) => kvOf(utf8(`orders/${id.repeat(4)}`)));

it.each([
  ['all keys in any order', 5_000, 60],
  ['each third key', 1_700, 60],
  ['few keys', 50, 5 * 50],
])('reads %s by few ranges', async (_, count, ranges) => {
  const { reader, work } = storeOf(orders);
  const wanted = orders.slice(0, count);
  expect(await reader.describe(await reader.versions(wanted.map(({ key }) => key)))).toEqual(
    wanted,
  );
  expect(work.ranges).toBeLessThan(ranges);
});

it('does not load the large values between small ones', async () => {
  const small = ids.slice(0, 300).map((id) => kvOf(utf8(`${id}/title`)));
  const large = ids.slice(0, 300).map((id) => kvOf(utf8(`${id}/body`), 'x'.repeat(20_000)));
  const { reader, work } = storeOf([...small, ...large]);
  expect(await reader.versions(small.map(({ key }) => key))).toEqual(small);
  expect(work.valueBytes).toBeLessThan(10 * 20_000);
});
