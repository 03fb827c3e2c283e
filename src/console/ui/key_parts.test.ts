import { expect, it } from 'vitest';
import { indexKey } from '../../client/records/keys.ts';
import { concatBytes, utf8 } from '../../shared/lib/bytes.ts';
import { attributeKeyIn } from '../../shared/records/second_key.ts';
import { partsOf } from './key_parts.ts';

const valuesOf = (key: string, from?: number) =>
  partsOf(utf8(key), from).flatMap(({ value }) => value ?? []);

it('tells each value of an index, and keeps all bytes', () => {
  const texts = [
    'é',
    'read later',
    '',
    ' ',
    'a !/b',
    'a !20',
    'https://a/by-b/?true',
    '\0\n',
    '25',
  ];
  const values = [...texts, true, false, 25, -9.99, 0, 1e21, -Infinity, Number.MIN_VALUE];
  const key = indexKey('é/by-hand/orders', 'total', values);
  expect(valuesOf(key)).toEqual(values);
  expect(valuesOf(`${key}/ann/o1`)).toEqual(values);
  expect(concatBytes(partsOf(utf8(key)).map(({ bytes }) => bytes))).toEqual(utf8(key));
  expect(valuesOf(key, utf8(key).length - 17)).toEqual([5e-324]);
  expect(valuesOf('orders/id/#c039000000000000')).toEqual([]);
});

it('names the key of metadata and of a mark, and leaves other bytes alone', () => {
  const bytes = utf8('kv/a');
  const metadata = attributeKeyIn(bytes, 3);
  expect(partsOf(metadata)).toEqual([{ note: 'metadata of', bytes }]);
  expect(partsOf(attributeKeyIn(metadata, 3))).toEqual([{ note: 'mark of', bytes }]);
  for (const other of [Uint8Array.of(0xff, 0xfe), Uint8Array.of(0x80)]) {
    expect(partsOf(other)).toEqual([{ bytes: other }]);
  }
});
