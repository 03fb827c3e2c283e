import { expect, it } from 'vitest';
import { namedMemory } from '../../../shared/config/memory.ts';
import { CredentialCache } from './credential_cache.ts';

it('keeps kinds apart, and all of them within one part of the budget', () => {
  const cache = new CredentialCache(namedMemory);
  const [tokens, logins] = [cache.kind<number>(), cache.kind<number>()];
  tokens.set('a', 1);
  expect([tokens.get('a'), logins.get('a')]).toEqual([1, undefined]);
  const keys = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(1_000));
  for (const key of keys) logins.set(key, 2);
  expect([tokens.get('a'), keys.filter(logins.get).length]).toEqual([undefined, 13]);
});
