import { describe, expect, it } from 'vitest';
import { CERTIFICATE_KEY, tokenOfName } from '../../../../test/support/api/certificate_token.ts';
import { FakeEnvironment, settled } from '../../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { auth, Guarded, READ, refusalOf } from '../../../../test/support/state/auth.ts';
import { admitAs } from '../../../shared/api/auth/admission.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { ERRORS } from '../../../shared/api/errors/error.ts';
import { methodNamed } from '../../../shared/api/methods.ts';
import { must } from '../../../shared/lib/assert.ts';
import type { SignedTokens } from '../../settings/signed_tokens.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { Authenticator } from './authenticator.ts';
import { Passwords } from './passwords.ts';

const ruleOf = (service: string, name: string) =>
  must(methodNamed(`${service}/${name}`), name).rule;
const KV = 'etcdserverpb.KV';
const MAINTENANCE = 'etcdserverpb.Maintenance';
const messageOf = (name: keyof typeof ERRORS): string => ERRORS[name][1];
const withToken = (token: string | null): CallContext => ({
  token,
  timeoutMs: null,
  requireLeader: false,
});

/** A member with the user ann, whose simple tokens live for a second. */
function setUp({
  open = true,
  signed = null,
  rootPassword = null,
}: {
  open?: boolean;
  signed?: SignedTokens | null;
  rootPassword?: string | null;
} = {}) {
  const tokens = { kind: 'simple', ttlMs: 1000 } as const;
  const environment = new FakeEnvironment({
    auth: { open, tokens, rootPassword, certificateKey: CERTIFICATE_KEY },
  });
  environment.signedTokens = signed;
  const member = new Guarded();
  const node = new FakeNode(environment, member);
  const access = new Authenticator(environment, node.node);
  const enable = () => member.enable({ ann: [['r', READ, 'a', 'z']] });
  /** Issues a token as another member would: this one knows it once the entry is applied. */
  const issue = async (name = 'ann', apply: (work: () => void) => void = (work) => work()) => {
    const letters = access.simple.draw();
    const tokenDigest = await access.simple.digest(letters);
    const passwordRevision = BigInt(member.machine.auth.user(name)?.passwordRevision ?? 0);
    const index = member.machine.appliedIndex + 1;
    const request = auth.login({ name, passwordRevision, tokenDigest, ttlMs: 1000n });
    apply(() => member.give(request, undefined, environment.timeMs));
    return `${letters}.${index}`;
  };
  const callerOf = async (token: string | null) =>
    access.caller(await access.authenticate('later', withToken(token)));
  return { member, access, node, environment, enable, issue, callerOf };
}

describe('with authentication off', () => {
  it('serves every caller, regardless of the token', async () => {
    const { access, callerOf } = setUp();
    const context = withToken('nonsense');
    expect(access.authenticate('later', context)).toBe(context);
    expect(await callerOf('nonsense')).toMatchObject({ username: '', internal: false });
  });

  it('rejects every caller if the cluster is closed', () => {
    const { access } = setUp({ open: false });
    for (const name of ['Range', 'Put']) {
      expect(refusalOf(() => access.authenticate(ruleOf(KV, name), withToken(null)))).toBe(
        messageOf('closed'),
      );
    }
    const logIn = () => access.authenticate('anyone', withToken(null));
    expect(refusalOf(logIn)).toBe(messageOf('closed'));
  });

  it.each([undefined, admitAs('root')])(
    'only in an unused store does every caller wait for the root password: %j',
    async (admission) => {
      const { member, access, node } = setUp({ rootPassword: 'secret' });
      node.hasQuorum = false;
      const admit = async () => access.authenticate('later', { ...withToken(null), admission });
      await expect(admit()).rejects.toThrow(messageOf('noLeader'));
      member.put('a', '1');
      await expect(admit()).resolves.toBeDefined();
    },
  );

  it('requires a new token after authentication is enabled', async () => {
    const { access, enable } = setUp();
    const early = await access.authenticate('later', withToken('x.1'));
    const without = await access.authenticate('later', withToken(null));
    enable();
    expect(refusalOf(() => access.caller(early))).toBe(messageOf('authOldRevision'));
    expect(access.caller(without).username).toBe('');
  });
});

describe('a simple token', () => {
  it('identifies its user', async () => {
    const { member, enable, issue, callerOf } = setUp({ open: false });
    enable();
    const token = await issue();
    expect(token).toMatch(/^[A-Za-z]{16}\.\d+$/);
    expect(await callerOf(token)).toEqual(member.as('ann'));
    // The second request finds the token in the cache.
    expect(await callerOf(token)).toEqual(member.as('ann'));
  });

  it('is valid at a member that has not applied the login yet', async () => {
    const { member, node, enable, issue, callerOf } = setUp();
    enable();
    const token = await issue('ann', (work) => {
      node.beforeConfirmed = work;
    });
    expect(await callerOf(token)).toEqual(member.as('ann'));
  });

  it.each([
    '',
    'x',
    'Bearer x',
    'abcdefghijklmnop',
    'abcdefghijklmnop.1',
    'abcdefghijklmnop.99999999999',
    'x'.repeat(10_000),
  ])('cannot be %s', async (token) => {
    const { enable, callerOf } = setUp();
    enable();
    await expect(callerOf(token)).rejects.toThrow(messageOf('invalidAuthToken'));
  });

  it('is compared as a whole', async () => {
    const { enable, issue, callerOf } = setUp();
    enable();
    const token = await issue();
    await callerOf(token);
    const [letters = '', index = ''] = token.split('.');
    for (const other of [`${letters}.${Number(index) + 1}`, `${letters.toLowerCase()}.${index}`]) {
      await expect(callerOf(other)).rejects.toThrow(messageOf('invalidAuthToken'));
    }
  });

  it('expires when it is not used, and is renewed by use', async () => {
    const { member, access, node, environment, enable, issue } = setUp();
    let confirm = () => {};
    node.writable = new Promise((resolve) => {
      confirm = resolve;
    });
    enable();
    const context = await access.authenticate('later', withToken(await issue()));
    environment.timeMs = 400;
    access.caller(context);
    expect(node.proposed).toHaveLength(0);
    environment.timeMs = 600;
    access.caller(context);
    access.caller(context);
    expect(node.proposed).toHaveLength(1);
    node.commit = () => ({ error: null }) as ApplyResult;
    confirm();
    await settled();
    access.caller(context);
    expect(node.proposed).toHaveLength(2);
    environment.timeMs = 1001;
    expect(refusalOf(() => access.caller(context))).toBe(messageOf('invalidAuthToken'));
    expect(member.machine.tokens.isEmpty).toBe(false);
  });

  it('is revoked at once when its user is deleted', async () => {
    const { member, access, enable, issue } = setUp();
    enable();
    const context = await access.authenticate('later', withToken(await issue()));
    expect(access.caller(context).username).toBe('ann');
    member.give(auth.deleteUser('ann'));
    expect(refusalOf(() => access.caller(context))).toBe(messageOf('invalidAuthToken'));
  });

  it('has the current auth revision', async () => {
    const { member, access, enable, issue } = setUp();
    enable();
    const context = await access.authenticate('later', withToken(await issue()));
    member.give(auth.addRole('more'));
    expect(access.caller(context)).toEqual(member.as('ann'));
    expect(access.canRefresh(context)).toBe(true);
  });
});

describe('a signed token', () => {
  it('is verified once, and has the auth revision that it contains', async () => {
    let checks = 0;
    const signed = {
      verify: async (token: string) => {
        checks++;
        if (token !== 'good') return null;
        return { username: 'ann', authRevision: 3n, expiresMs: 500 };
      },
    } as unknown as SignedTokens;
    const { access, environment, enable, callerOf } = setUp({ signed });
    enable();
    for (let i = 0; i < 3; i++) {
      expect(await callerOf('good')).toMatchObject({ username: 'ann', authRevision: 3n });
    }
    expect(checks).toBe(1);
    await expect(callerOf('bad')).rejects.toThrow(messageOf('invalidAuthToken'));
    const context = await access.authenticate('later', withToken('good'));
    expect(access.canRefresh(context)).toBe(false);
    environment.timeMs = 500;
    await expect(callerOf('good')).rejects.toThrow(messageOf('invalidAuthToken'));
  });
});

it('a password opens nothing in a deployment that only verifies signed tokens', async () => {
  const { member, enable, environment, callerOf } = setUp();
  enable();
  member.give(auth.addUser('bob', await new Passwords(1_000).hash('secret')));
  const token = `Basic ${btoa('bob:secret')}`;
  expect(await callerOf(token)).toEqual(member.as('bob'));
  environment.signedTokens = { canSign: false } as SignedTokens;
  await expect(callerOf(token)).rejects.toThrow(messageOf('invalidAuthToken'));
});

describe('the token of a certificate', () => {
  it('stands for its common name, and is verified once', async () => {
    const { access, enable, callerOf } = setUp();
    enable();
    expect(await callerOf(tokenOfName('ann'))).toMatchObject({ username: 'ann' });
    const again = access.authenticate('later', withToken(tokenOfName('ann')));
    expect(again).not.toBeInstanceOf(Promise);
  });

  it('is invalid with another key or another name', async () => {
    const { enable, callerOf } = setUp();
    enable();
    const renamed = `${tokenOfName('ann').split('.')[0]}.${tokenOfName('root').split('.')[1]}`;
    for (const token of [tokenOfName('root', 'a guess'), renamed]) {
      await expect(callerOf(token)).rejects.toThrow(messageOf('invalidAuthToken'));
    }
  });
});

describe('permissions of a method', () => {
  const cases = [
    ['etcdserverpb.Cluster', 'MemberList', 'userEmpty', null],
    ['etcdserverpb.Cluster', 'MemberAdd', 'userEmpty', 'permissionDenied'],
    ['etcdserverpb.Lease', 'LeaseGrant', 'userEmpty', null],
    [KV, 'Compact', 'userEmpty', 'permissionDenied'],
    [MAINTENANCE, 'Status', 'userEmpty', null],
    [MAINTENANCE, 'MoveLeader', 'userEmpty', 'permissionDenied'],
    [MAINTENANCE, 'Snapshot', 'userEmpty', 'permissionDenied'],
    [MAINTENANCE, 'Defragment', 'userEmpty', 'permissionDenied'],
    ['etcdserverpb.Auth', 'Authenticate', null, null],
    ['etcdserverpb.Auth', 'AuthStatus', null, null],
    ['etcdserverpb.Auth', 'UserGet', 'userEmpty', null],
  ] as const;

  it.each(cases)('%s/%s', async (service, name, nobody, user) => {
    const { access, enable, issue } = setUp();
    enable();
    const answer = async (token: string | null) => {
      try {
        await access.authenticate(ruleOf(service, name), withToken(token));
        return null;
      } catch (error) {
        return error instanceof Error ? error.message : String(error);
      }
    };
    expect(await answer(null)).toBe(nobody && messageOf(nobody));
    expect(await answer(await issue())).toBe(user && messageOf(user));
    expect(await answer(await issue('root'))).toBeNull();
  });

  it('leaves the rejection to methods on keys', async () => {
    const { access, enable } = setUp();
    enable();
    const context = await access.authenticate('later', withToken('x'));
    expect(refusalOf(() => access.caller(context))).toBe(messageOf('invalidAuthToken'));
  });
});
