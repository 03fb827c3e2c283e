import { describe, expect, it } from 'vitest';
import { auth, Guarded, READ, READWRITE, WRITE } from '../../../../test/support/state/auth.ts';
import { installed } from '../../../../test/support/state/single.ts';
import { ERRORS, type ErrorName } from '../../../shared/api/errors/error.ts';
import { limits } from '../../../shared/config.ts';

const messageOf = (name: ErrorName): string => ERRORS[name][1];

describe('users', () => {
  it('have unique names', () => {
    const member = new Guarded();
    expect(member.refusal(auth.addUser('ann'))).toBeNull();
    expect(member.refusal(auth.addUser('ann'))).toBe(messageOf('userExists'));
    expect(member.refusal(auth.addUser(''))).toBe(messageOf('userEmpty'));
    const name = 'n'.repeat(limits.authNameBytesMax);
    expect(member.refusal(auth.addUser(name))).toBeNull();
    expect(member.refusal(auth.addUser(`${name}n`))).toBe(messageOf('authNameTooLong'));
    expect([...member.machine.auth.users()].map((user) => user.name)).toEqual(['ann', name]);
  });

  it('are listed by name', () => {
    const member = new Guarded();
    for (const name of ['cy', 'ann', 'bob']) member.give(auth.addUser(name));
    member.give(auth.deleteUser('bob'));
    expect([...member.machine.auth.users()].map(({ name }) => name)).toEqual(['ann', 'cy']);
  });

  it('without a password store no hash, even if one is sent', () => {
    const member = new Guarded();
    member.give(auth.addUser('ann', 'hash', true));
    member.give(auth.changePassword('ann', 'another'));
    expect(member.machine.auth.user('ann')).toMatchObject({ noPassword: true, passwordHash: '' });
  });

  it('that do not exist cannot be changed', () => {
    const member = new Guarded();
    member.give(auth.addRole('r'));
    for (const request of [
      auth.deleteUser('x'),
      auth.changePassword('x', 'h'),
      auth.grantRole('x', 'r'),
      auth.revokeRole('x', 'r'),
    ]) {
      expect(member.refusal(request)).toBe(messageOf('userNotFound'));
    }
  });

  it('never store a plain password in the log', () => {
    const member = new Guarded();
    const request = auth.addUser('ann');
    if (request.case === 'authUserAdd') request.value.password = 'secret';
    expect(member.refusal(request)).toBe(messageOf('internal'));
    expect(member.machine.auth.user('ann')).toBeNull();
  });
});

describe('roles', () => {
  it('have unique names', () => {
    const member = new Guarded();
    expect(member.refusal(auth.addRole('r'))).toBeNull();
    expect(member.refusal(auth.addRole('r'))).toBe(messageOf('roleExists'));
    expect(member.refusal(auth.addRole(''))).toBe(messageOf('roleEmpty'));
  });

  it('can be granted, which sorts them, and revoked', () => {
    const member = new Guarded();
    for (const request of [auth.addUser('ann'), auth.addRole('b'), auth.addRole('a')]) {
      member.give(request);
    }
    member.give(auth.grantRole('ann', 'b'));
    member.give(auth.grantRole('ann', 'a'));
    expect(member.machine.auth.user('ann')?.roles).toEqual(['a', 'b']);
    expect(member.refusal(auth.grantRole('ann', 'c'))).toBe(messageOf('roleNotFound'));
    expect(member.refusal(auth.revokeRole('ann', 'c'))).toBe(messageOf('roleNotGranted'));
    member.give(auth.revokeRole('ann', 'b'));
    expect(member.machine.auth.user('ann')?.roles).toEqual(['a']);
  });

  it('are revoked from all users when deleted', () => {
    const member = new Guarded();
    for (const name of ['ann', 'bob']) member.give(auth.addUser(name));
    member.give(auth.addRole('r'));
    member.give(auth.grantRole('ann', 'r'));
    member.give(auth.deleteRole('r'));
    expect(member.machine.auth.user('ann')?.roles).toEqual([]);
    expect(member.refusal(auth.deleteRole('r'))).toBe(messageOf('roleNotFound'));
  });

  it('include root without being added', () => {
    const member = new Guarded();
    member.give(auth.addUser('ann'));
    expect(member.refusal(auth.grantRole('ann', 'root'))).toBeNull();
  });
});

describe('permissions', () => {
  const rolesOf = (member: Guarded) =>
    member.machine.auth.role('r')?.permissions.map(({ permType }) => permType);

  it('replace each other only for the same range', () => {
    const member = new Guarded();
    member.give(auth.addRole('r'));
    member.give(auth.allow('r', READ, 'b'));
    member.give(auth.allow('r', WRITE, 'a', 'c'));
    member.give(auth.allow('r', READWRITE, 'a'));
    expect(rolesOf(member)).toEqual([READWRITE, WRITE, READ]);
    member.give(auth.allow('r', WRITE, 'b'));
    expect(rolesOf(member)).toEqual([READWRITE, WRITE, WRITE]);
    expect(member.refusal(auth.disallow('r', 'a', 'b'))).toBe(messageOf('permissionNotGranted'));
    member.give(auth.disallow('r', 'a', 'c'));
    expect(rolesOf(member)).toEqual([READWRITE, WRITE]);
  });

  it('require a valid key range', () => {
    const member = new Guarded();
    member.give(auth.addRole('r'));
    for (const [key, end] of [
      ['', ''],
      ['', '\0'],
      ['b', 'a'],
      ['b', 'b'],
      ['k'.repeat(limits.authPermissionKeyBytesMax + 1), ''],
    ] as const) {
      expect(member.refusal(auth.allow('r', READ, key, end))).toBe(
        messageOf('invalidAuthManagement'),
      );
    }
    expect(member.refusal(auth.allow('x', READ, 'k'))).toBe(messageOf('roleNotFound'));
    expect(member.refusal(auth.allow('r', READ, 'k', '\0'))).toBeNull();
    const request = auth.allow('r', READ, 'k');
    if (request.case === 'authRoleGrantPermission') delete request.value.perm;
    expect(member.refusal(request)).toBe(messageOf('permissionNotGiven'));
  });

  it('are limited in number per role', () => {
    const member = new Guarded();
    member.give(auth.addRole('r'));
    for (let i = 0; i < limits.authPermissionsPerRoleMax; i++) {
      member.give(auth.allow('r', READ, `k${i}`));
    }
    expect(member.refusal(auth.allow('r', READ, 'one more'))).toBe(messageOf('tooManyPermissions'));
    expect(member.refusal(auth.allow('r', WRITE, 'k0'))).toBeNull();
  });
});

describe('authentication', () => {
  it('can only be enabled with a root user', () => {
    const member = new Guarded();
    expect(member.refusal(auth.enable())).toBe(messageOf('rootUserNotExist'));
    member.give(auth.addUser('root'));
    expect(member.refusal(auth.enable())).toBe(messageOf('rootRoleNotGranted'));
    member.give(auth.grantRole('root', 'root'));
    expect(member.refusal(auth.enable())).toBeNull();
    expect(member.machine.auth.enabled).toBe(true);
    expect(member.refusal(auth.enable())).toBeNull();
  });

  it('protects root while enabled', () => {
    const member = new Guarded();
    member.enable({});
    member.give(auth.addRole('root'));
    const locked = [
      auth.deleteUser('root'),
      auth.revokeRole('root', 'root'),
      auth.deleteRole('root'),
    ];
    for (const request of locked) {
      expect(member.refusal(request)).toBe(messageOf('invalidAuthManagement'));
    }
    member.give(auth.disable());
    expect(member.machine.auth.enabled).toBe(false);
    expect(locked.map((request) => member.refusal(request))).toEqual([
      null,
      messageOf('userNotFound'),
      null,
    ]);
  });

  it('counts revisions like etcd', () => {
    const member = new Guarded();
    const revisions = [
      auth.enable(),
      auth.disable(),
      auth.addUser('root'),
      auth.addUser('root'),
      auth.grantRole('root', 'root'),
      auth.grantRole('root', 'root'),
      auth.enable(),
      auth.enable(),
      auth.addRole('r'),
      auth.allow('r', READ, 'k'),
      auth.changePassword('root', 'other'),
      auth.disable(),
    ].map((request) => {
      member.give(request);
      return member.machine.auth.revision;
    });
    expect(revisions).toEqual([1, 1, 2, 2, 3, 3, 3, 3, 4, 5, 6, 7]);
  });

  it('survives restarts and snapshots', () => {
    const member = new Guarded();
    member.enable({ ann: [['r', READ, 'a', 'b']] });
    const state = (from: Guarded['machine']) => ({
      enabled: from.auth.enabled,
      ever: from.auth.everEnabled,
      revision: from.auth.revision,
      users: [...from.auth.users()],
      roles: [...from.auth.roles()],
    });
    const before = state(member.machine);
    expect(state(installed(member.snapshotChunks()))).toEqual(before);
    member.machine.flush();
    member.restart();
    expect(state(member.machine)).toEqual(before);
  });

  it('is bootstrapped once by the password of root', () => {
    const member = new Guarded();
    const bootstrap = (rootHash: string) =>
      member.refusal({
        case: 'authBootstrap',
        value: { $typeName: 'edgetcd.AuthBootstrap', rootHash },
      });
    expect(bootstrap('first')).toBeNull();
    const { auth: state } = member.machine;
    expect([state.enabled, state.user('root')?.passwordHash]).toEqual([true, 'first']);
    expect(state.user('root')?.roles).toEqual(['root']);
    bootstrap('second');
    expect(member.machine.auth.user('root')?.passwordHash).toBe('first');
    member.give(auth.disable());
    bootstrap('third');
    expect(member.machine.auth.enabled).toBe(false);
  });
});
