import { expect, it } from 'vitest';
import { mergeOptions, parseClusterOptions } from '../../../shared/api/clusters/options.ts';
import { must } from '../../../shared/lib/assert.ts';
import { Passwords } from '../../member/auth/passwords.ts';
import { hashUsers } from './hash_users.ts';

it('hashes the passwords of a new cluster, and leaves users without one', async () => {
  const passwords = new Passwords(1_000);
  const text = '{"roles":{"writer":[]},"users":{"ann":{"password":"secret"}}}';
  const auth = must(mergeOptions({}, parseClusterOptions(text)).auth, 'there are users');
  const { roles, users } = await hashUsers(auth, passwords);
  expect(roles).toBe(auth.roles);
  const [ann, ...others] = users;
  expect(await passwords.matches('secret', ann?.passwordHash ?? null)).toBe(true);
  expect(ann).toMatchObject({ name: 'ann', roles: [] });
  expect(others).toEqual([
    { name: 'root', passwordHash: null, roles: ['root'] },
    { name: 'writer', passwordHash: null, roles: ['writer'] },
  ]);
  expect(JSON.stringify(users)).not.toContain('secret');
});
