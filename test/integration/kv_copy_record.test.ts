import { expect, it } from 'vitest';
import { FROM, start } from '../support/testing/kv_move.ts';

it('the record of a copy leaves a prefix of JSON values readable as JSON', async () => {
  const { old, client, command } = start(FROM);
  await old.put('a', '{"n":1}');
  await command();
  expect(await client().namespace('kv/').getAll().json()).toMatchObject({ a: { n: 1 } });
});
