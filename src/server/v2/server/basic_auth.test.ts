import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { CERTIFICATE_KEY, tokenOfName } from '../../../../test/support/api/certificate_token.ts';
import { Single } from '../../../../test/support/state/single.ts';
import { V2AuthSwitchSchema, V2UserPutSchema } from '../../../shared/api/gen/command_pb.ts';
import type { BasicCredentials } from '../../../shared/api/v2/v2_call.ts';
import { loneMemory } from '../../../shared/config/memory.ts';
import { limits } from '../../../shared/config.ts';
import { CredentialCache } from '../../member/auth/credential_cache.ts';
import { KnownPasswords } from '../../member/auth/known_passwords.ts';
import type { RunningMember } from '../../member/running_member.ts';
import { V2Logins } from './basic_auth.ts';

let member: Single;
let checked: string[];
/** Changes that this member applies during a linearizable read. */
let behind: () => void;
beforeEach(() => {
  behind = () => {};
  member = new Single();
  checked = [];
});

/** A password matches the hash that is equal to it. */
function logins(open: boolean): V2Logins {
  const passwords = {
    matches: async (password: string, hash: string | null) => {
      checked.push(password);
      return password === hash;
    },
  };
  const knownPasswords = new KnownPasswords(passwords, new CredentialCache(loneMemory));
  return new V2Logins({
    machine: member.machine,
    environment: { config: { auth: { open, certificateKey: CERTIFICATE_KEY } } },
    authentication: { access: { knownPasswords } },
    consensus: { linearizable: async () => behind() },
  } as unknown as RunningMember);
}

function setPassword(name: string, passwordHash: string): void {
  const value = create(V2UserPutSchema, { asker: 'root', name, passwordHash });
  expect(member.apply({ case: 'v2UserPut', value }).error).toBeNull();
}

function enable(): void {
  setPassword('root', 'r');
  setPassword('bob', 'b');
  const value = create(V2AuthSwitchSchema, { enabled: true });
  expect(member.apply({ case: 'v2AuthSwitch', value }).error).toBeNull();
}

const user = (name: string, password: string): BasicCredentials => ({ user: name, password });
const DENIED = 'The request requires user authentication';

describe('with authentication off', () => {
  it('every caller of an open deployment is a guest, regardless of credentials', async () => {
    for (const credentials of [null, 'malformed', user('bob', 'x')] as const) {
      expect(await logins(true).userOf(credentials)).toBe('');
    }
    expect(checked).toEqual([]);
  });

  it('a closed deployment rejects every caller', async () => {
    for (const credentials of [null, user('root', 'r')]) {
      await expect(logins(false).userOf(credentials)).rejects.toMatchObject({
        status: 401,
        reason: expect.stringMatching(/v2 API is closed/),
      });
    }
  });
});

it('the common name of a certificate is the user, if there is such a user', async () => {
  const userOf = (certificateToken: string) => logins(true).userOf({ certificateToken });
  expect(await userOf(tokenOfName('bob'))).toBe('');
  enable();
  expect(await userOf(tokenOfName('bob'))).toBe('bob');
  expect(await userOf(tokenOfName('eve'))).toBe('');
  expect(await userOf(tokenOfName('root', 'a guess'))).toBe('');
});

it('a member that lags behind first applies the latest users', async () => {
  const who = logins(true);
  behind = enable;
  expect(await who.userOf(user('bob', 'b'))).toBe('bob');
  behind = () => setPassword('bob', 'new');
  expect(await who.userOf(user('bob', 'new'))).toBe('bob');
});

describe('with authentication on', () => {
  beforeEach(enable);

  it('only an open deployment accepts guests', async () => {
    expect(await logins(true).userOf(null)).toBe('');
    await expect(logins(false).userOf(null)).rejects.toThrow(DENIED);
  });

  it.each([true, false])('users need their password (open: %s)', async (open) => {
    const who = logins(open);
    expect(await who.userOf(user('bob', 'b'))).toBe('bob');
    for (const wrong of [
      user('bob', 'r'),
      user('nobody', 'b'),
      user('', ''),
      'malformed' as const,
    ]) {
      await expect(who.userOf(wrong)).rejects.toThrow(DENIED);
    }
  });

  it('a password is checked once, and again after it changes', async () => {
    const who = logins(true);
    for (let i = 0; i < 3; i++) await who.userOf(user('bob', 'b'));
    expect(checked).toEqual(['b']);
    setPassword('bob', 'new');
    await expect(who.userOf(user('bob', 'b'))).rejects.toThrow(DENIED);
    expect(await who.userOf(user('bob', 'new'))).toBe('bob');
    expect(checked).toEqual(['b', 'b', 'new']);
  });

  it('a password that is too long is rejected without a check', async () => {
    const long = 'x'.repeat(limits.authPasswordBytesMax + 1);
    await expect(logins(true).userOf(user('bob', long))).rejects.toThrow(DENIED);
    expect(checked).toEqual([]);
  });
});
