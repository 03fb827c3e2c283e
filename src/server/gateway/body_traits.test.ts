import fc from 'fast-check';
import { expect, it } from 'vitest';
import { traitsOf } from './body_traits.ts';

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
