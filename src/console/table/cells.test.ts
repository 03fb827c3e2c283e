import fc from 'fast-check';
import { expect, it } from 'vitest';
import { clipped, columnsOf, fieldsOf } from './cells.ts';

const textsOf = (json: string) =>
  [...(fieldsOf(json) ?? [])].map(([name, { text }]) => [name, text]);

it('finds the fields that JSON.parse finds', () => {
  const shown = (value: unknown) =>
    clipped(typeof value === 'string' ? value : JSON.stringify(value));
  const agrees = fc.property(fc.dictionary(fc.string(), fc.jsonValue()), (object) => {
    const fields = Object.entries(object).map(([name, value]) => [name, shown(value)]);
    expect(textsOf(JSON.stringify(object))).toEqual(fields);
  });
  fc.assert(agrees, { seed: 1, numRuns: 300 });
});

it('keeps the digits of a number and the order of the fields', () => {
  const json = ' {\n "id" : 12345678901234567890 , "2": 1.10, "__proto__": "\\\\" }\n';
  expect(textsOf(json).join(' ')).toBe('id,12345678901234567890 2,1.10 __proto__,\\');
});

it.each(['', '{}', '[{"a":1}]', '"a"', '{"a":'])('finds no fields in %j', (text) => {
  expect(fieldsOf(text)).toBeNull();
});

it('makes a column of each field of any row', () => {
  const rows = ['{"a":null,"b":1}', '{"c":[],"a":1,"b":"x"}', '{"a":null}'];
  expect(columnsOf(rows.flatMap((row) => fieldsOf(row) ?? []))).toEqual([
    { name: 'a', kind: 'number' },
    { name: 'b', kind: 'mixed' },
    { name: 'c', kind: 'nested' },
  ]);
});
