import { expect, it, vi } from 'vitest';
import type { Patience } from '../../../shared/api/waiting/line.ts';
import { namedMemory } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { CredentialCache } from './credential_cache.ts';
import { KnownPasswords } from './known_passwords.ts';

/** A password matches the hash that is equal to it. */
function setUp() {
  const matches = vi.fn(
    async (password: string, hash: string | null, _caller?: Patience) => password === hash,
  );
  const known = new KnownPasswords({ matches }, new CredentialCache(namedMemory));
  const check = (password: string) => known.matches({ user: 'ann', password }, 'right');
  return { matches, known, check };
}

it.each(['right', 'wrong'])('hashes the %s password once for all requests', async (password) => {
  const { matches, check } = setUp();
  const verdicts = [
    ...(await Promise.all([check(password), check(password)])),
    await check(password),
  ];
  expect(new Set(verdicts)).toEqual(new Set([password === 'right']));
  expect(matches).toHaveBeenCalledOnce();
});

it('keeps only the last wrong passwords, which neither evict a right one nor delay it', async () => {
  const { matches, check } = setUp();
  await check('right');
  const count = 20 * limits.authWrongPasswordsMax;
  for (let i = 0; i <= count; i++) await check(`${i}`);
  matches.mockClear().mockReturnValue(new Promise(() => {}));
  void check(`${count - limits.authWrongPasswordsMax}`);
  expect([await check(`${count}`), await check('right')]).toEqual([false, true]);
  expect(matches).toHaveBeenCalledOnce();
});

it('keeps no verdict of a hash that the queue has refused', async () => {
  const { matches, check } = setUp();
  matches.mockRejectedValueOnce(new Error('full'));
  await expect(check('right')).rejects.toThrow('full');
  expect(await check('right')).toBe(true);
});

it('lets a hash wait as long as the most patient of its callers', () => {
  const { matches, known } = setUp();
  const left = new Set<number | null>();
  const join = (timeoutMs: number | null) => {
    const caller = { timeoutMs, hasLeft: () => left.has(timeoutMs) };
    void known.matches({ user: 'ann', password: 'right' }, 'right', caller);
    return matches.mock.lastCall?.[2]?.timeoutMs;
  };
  expect([100, 5_000, 200, null].map(join)).toEqual([100, 5_000, 5_000, null]);
  const leave = (timeoutMs: number | null) => {
    left.add(timeoutMs);
    return matches.mock.lastCall?.[2]?.hasLeft?.();
  };
  expect([100, null, 5_000, 200].map(leave)).toEqual([false, false, false, true]);
});

it('hashes for each unknown user, as for one that exists', async () => {
  const { matches, known } = setUp();
  for (const user of ['a', 'b']) await known.matches({ user, password: 'x' }, null);
  expect(matches).toHaveBeenCalledTimes(2);
});
