import fc from 'fast-check';
import { expect, it } from 'vitest';
import { namesLease, traitsOf } from './body_traits.ts';

const found = (body: string) =>
  Object.entries(traitsOf(body)).flatMap(([trait, has]) => (has ? [trait] : []));

it.each([
  ['{"key":"cHJldg==","value":"prevprev"}', []],
  ['{ "serializable" :\n true }', ['isSerializable']],
  ['{"serializable": false,"prev_kv":null,"prefix":false}', []],
  ['{"\\u0070revKv":true}', ['asksForValues']],
  ['{"key":"\\\\","prev_kv":true}', ['asksForValues']],
  ['{"success":[{"request_txn":{"failure":[{"requestDeleteRange":{}}]}}]}', ['writes']],
  ['{"success":[{"request_range":{"keyUtf8":"request_put"}}]}', ['asksForValues', 'hasText']],
  ['{"create_request":{}} {"create_request":{"prefix":true}}', ['hasText']],
  ['{"\\x":1,"prev_kv', []],
])('classifies %s', (body, traits) => {
  expect(found(body)).toEqual(traits);
});

it('takes no value for a field', () => {
  const parts = fc.constantFrom('"', '\\', ':', ' ', 'true', '"prev_kv":true', 'serializable');
  fc.assert(
    fc.property(fc.array(parts), (value) => {
      const body = JSON.stringify({ value: value.join(''), prefix: true });
      expect(found(body)).toEqual(['hasText']);
    }),
  );
});

it('finds the lease of a waiter as the member reads it', () => {
  const names = (lease: string) => namesLease(`{"name":"YQ==","value":"Yg==","lease":${lease}}`);
  expect(['7', '"7"', '7.0', '"7.0"', '"7e3"'].filter((lease) => !names(lease))).toEqual([]);
  expect(['0', '"0.0"', 'null', '1.5', '"0x7"', 'true', '{'].filter(names)).toEqual([]);
});
