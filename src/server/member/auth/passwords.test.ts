import { describe, expect, it, vi } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { HashQueue } from './hash_queue.ts';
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

  it('are checked one in each slice, and only while their callers wait', async () => {
    const environment = new FakeEnvironment();
    const passwords = new Passwords(1_000, new HashQueue(environment));
    using hashes = vi.spyOn(crypto.subtle, 'deriveBits');
    const check = (timeoutMs: number) =>
      passwords.matches('x', null, { timeoutMs }).catch(messageOf);
    const [first, patient] = [check(100), check(9_000)];
    const rest = Array.from({ length: limits.passwordHashesWaitingMax }, () => check(100));
    expect([await first, await rest.pop()]).toEqual([false, ERRORS.tooManyLogins[1]]);
    expect(hashes).toHaveBeenCalledTimes(1);
    environment.timeMs = 100;
    await environment.fireNext();
    expect(new Set(await Promise.all(rest))).toEqual(new Set([ERRORS.deadlineExceeded[1]]));
    expect([await patient, hashes.mock.calls.length]).toEqual([false, 2]);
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
