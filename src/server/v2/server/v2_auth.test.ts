import { expect, it } from 'vitest';
import { permissionsOf } from './v2_auth.ts';

it('reads the permissions of a role', () => {
  expect(permissionsOf({ kv: { read: ['/a/*'] } })).toMatchObject({ read: ['/a/*'], write: [] });
  for (const absent of [undefined, null, {}, { kv: null }]) {
    expect(permissionsOf(absent)).toMatchObject({ read: [], write: [] });
  }
});

it.each([
  5,
  'kv',
  [],
  { kv: '/a/*' },
  { kv: ['/a/*'] },
  { kv: { read: '/a/*' } },
  { kv: { read: [1] } },
])('rejects %j as permissions', (value) => expect(permissionsOf(value)).toBeNull());
