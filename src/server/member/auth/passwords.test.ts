import { describe, expect, it } from 'vitest';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { isPasswordHash, Passwords } from './passwords.ts';

/** The minimum number of iterations of a valid hash. */
const quick = () => new Passwords(1_000);

describe('a password', () => {
  it('matches only its own hash', async () => {
    const passwords = quick();
    const hash = await passwords.hash('Pa\u00dfwort');
    expect(hash).toMatch(/^\$pbkdf2-sha256\$i=1000\$/);
    expect(hash).not.toContain('Pa\u00dfwort');
    expect(await passwords.matches('Pa\u00dfwort', hash)).toBe(true);
    for (const other of ['', 'pa\u00dfwort', 'Pa\u00dfwort ']) {
      expect(await passwords.matches(other, hash)).toBe(false);
    }
  });

  it('gets a different hash each time', async () => {
    const passwords = quick();
    expect(await passwords.hash('x')).not.toBe(await passwords.hash('x'));
  });

  it('never matches a missing or invalid hash', async () => {
    const passwords = quick();
    for (const hash of [null, '', 'x', '$2a$10$abcdefghijklmnopqrstuv']) {
      expect(await passwords.matches('', hash)).toBe(false);
    }
  });

  it('has a maximum length', async () => {
    const passwords = quick();
    const long = 'x'.repeat(limits.authPasswordBytesMax + 1);
    await expect((async () => passwords.hash(long))()).rejects.toThrow(ERRORS.passwordTooLong[1]);
  });

  it('cannot be checked too many times at once', async () => {
    const passwords = quick();
    const tries = limits.passwordHashesAtOnceMax + limits.passwordHashesWaitingMax + 1;
    const all = await Promise.allSettled(
      Array.from({ length: tries }, async () => passwords.matches('x', null)),
    );
    const refused = all.filter(({ status }) => status === 'rejected');
    expect(refused).toHaveLength(1);
    expect(await passwords.matches('x', null)).toBe(false);
  });
});

describe('a password hash', () => {
  it('with fewer iterations than the current number is outdated, but valid', async () => {
    const old = await quick().hash('x');
    const passwords = new Passwords(2_000);
    expect(passwords.isOutdated(old)).toBe(true);
    expect(await passwords.matches('x', old)).toBe(true);
    expect(passwords.isOutdated(await passwords.hash('x'))).toBe(false);
  });

  it('with too few or too many iterations is invalid', async () => {
    const hash = await quick().hash('x');
    expect(isPasswordHash(hash)).toBe(true);
    for (const iterations of ['0', '999', '100001', '1e3', '']) {
      expect(isPasswordHash(hash.replace('i=1000', `i=${iterations}`))).toBe(false);
    }
    expect(isPasswordHash(hash.slice(0, -1))).toBe(false);
  });

  it('uses the highest number of iterations that the platform allows', async () => {
    expect(await new Passwords().hash('x')).toMatch(/\$i=100000\$/);
  });
});
