import { describe, expect, it, vi } from 'vitest';
import { FakeMember } from '../../../../test/support/member/fake_member.ts';
import { runDue, suspend } from '../../../../test/support/member/tasks.ts';
import { auth as commands, Guarded } from '../../../../test/support/state/auth.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { ERRORS, EtcdError } from '../../../shared/api/errors/error.ts';
import { SignedTokens } from '../../settings/signed_tokens.ts';
import { Login } from '../requests/login.ts';
import { Authentication } from './authentication.ts';
import { Passwords } from './passwords.ts';

const CONTEXT: CallContext = { token: null, timeoutMs: null, requireLeader: false };
const NOW = 1_700_000_000_000;
const messageOf = (name: keyof typeof ERRORS): string => ERRORS[name][1];

interface SetUp {
  readonly iterations?: number;
  readonly signed?: SignedTokens;
  readonly rootPassword?: string;
}

/** A single-member cluster: permitted proposals are applied at once. */
async function setUp({ iterations = 1_000, signed, rootPassword }: SetUp = {}) {
  const passwords = new Passwords(iterations);
  const state = new Guarded();
  const tokens = { kind: 'simple', ttlMs: 300_000 } as const;
  const auth = { tokens, rootPassword: rootPassword ?? null, open: true, certificateKey: null };
  const member = new FakeMember({ auth }, state);
  const { environment, fakeNode: node } = member;
  const authentication = new Authentication(environment, node.node, passwords);
  const login = new Login(environment, node.node, authentication, member.consensus);
  environment.signedTokens = signed ?? null;
  environment.timeMs = NOW;
  /** Writes through other members, which this member applies during a linearizable read. */
  const concurrentWrites: (() => void)[] = [];
  node.beforeConfirmed = () => concurrentWrites.shift()?.();
  const add = async (name: string, password: string, noPassword = false) =>
    state.give(commands.addUser(name, await passwords.hash(password), noPassword));
  const logIn = (name: string, password: string) => login.logIn(name, password, CONTEXT);
  return {
    state,
    node,
    environment,
    authentication,
    concurrentWrites,
    add,
    login,
    logIn,
    passwords,
  };
}

function openSigned(): Promise<SignedTokens> {
  const jwt = { kind: 'jwt', algorithm: 'HS256', publicKey: null, ttlMs: 60_000 } as const;
  return SignedTokens.open({ ...jwt, privateKey: 'a secret of thirty-two characters' });
}

describe('a login', () => {
  it.each([
    ['new', 'old', 1],
    ['new', 'new', 1],
    ['old', 'old', 0],
    ['old', 'wrong', 0],
  ])(
    'of root, with the secret %s and the password %s, warns %i times',
    async (rootPassword, given, count) => {
      const { state, environment, logIn, passwords } = await setUp({ rootPassword });
      const value = {
        $typeName: 'edgetcd.AuthBootstrap',
        rootHash: await passwords.hash('old'),
      } as const;
      state.give({ case: 'authBootstrap', value });
      await Promise.allSettled([logIn('root', given), logIn('root', given)]);
      expect(environment.logged.filter((line) => /user passwd root/.test(line))).toHaveLength(
        count,
      );
    },
  );

  it('returns a valid token', async () => {
    const { state, authentication, add, logIn } = await setUp();
    await add('ann', 'secret');
    state.enable({});
    const token = await logIn('ann', 'secret');
    expect(token).toBe(`${token.slice(0, 16)}.${state.machine.appliedIndex}`);
    const { access } = authentication;
    const context = await access.authenticate('later', { ...CONTEXT, token });
    expect(access.caller(context)).toEqual(state.as('ann'));
  });

  it('stores neither the password nor the token', async () => {
    const { state, node, add, logIn } = await setUp();
    await add('ann', 'secret');
    state.enable({});
    const token = await logIn('ann', 'secret');
    state.machine.flush();
    const chunks = state.snapshotChunks();
    const log = [...state.log, ...node.log];
    const bytes = [...chunks, ...log.map(({ data }) => data)].map((part) =>
      Buffer.from(part).toString('latin1'),
    );
    expect(bytes.some((text) => text.includes('ann'))).toBe(true);
    for (const secret of ['secret', token.slice(0, 16)]) {
      expect(bytes.some((text) => text.includes(secret))).toBe(false);
    }
  });

  it('returns the same error for a wrong name and a wrong password', async () => {
    const { state, add, logIn } = await setUp();
    await add('ann', 'secret');
    state.enable({});
    for (const [name, password] of [
      ['ann', 'wrong'],
      ['ann', ''],
      ['nobody', 'secret'],
      ['', ''],
    ] as const) {
      await expect(logIn(name, password)).rejects.toThrow(messageOf('authFailed'));
    }
  });

  it('takes as many hashes for a wrong name as for a wrong password', async () => {
    const { state, add, logIn } = await setUp();
    await add('ann', 'secret');
    state.enable({});
    using hashes = vi.spyOn(crypto.subtle, 'deriveBits');
    const counts: number[] = [];
    for (const name of ['ann', 'ann', 'nobody', 'nobody', 'other']) {
      await expect(logIn(name, 'wrong')).rejects.toThrow(messageOf('authFailed'));
      counts.push(hashes.mock.calls.length);
    }
    expect(counts).toEqual([1, 1, 2, 2, 3]);
  });

  it("gives the queue of hashes its caller's deadline", async () => {
    const { state, login, passwords } = await setUp();
    state.enable({});
    const matches = vi.spyOn(passwords, 'matches');
    await expect(login.logIn('ann', 'x', { ...CONTEXT, timeoutMs: 300 })).rejects.toThrow();
    expect(matches.mock.lastCall?.[2]?.timeoutMs).toBe(300);
  });

  it('fails if authentication is off or the user has no password', async () => {
    const { state, add, logIn } = await setUp();
    await add('ann', 'secret', true);
    await expect(logIn('ann', 'secret')).rejects.toThrow(messageOf('authNotEnabled'));
    state.enable({});
    await expect(logIn('ann', 'secret')).rejects.toThrow(messageOf('noPasswordUser'));
  });

  it('finds users that were added before it', async () => {
    const { state, concurrentWrites, passwords, logIn } = await setUp();
    state.enable({});
    const hash = await passwords.hash('secret');
    concurrentWrites.push(() => state.give(commands.addUser('ann', hash)));
    expect(await logIn('ann', 'secret')).toMatch(/^[A-Za-z]{16}\.\d+$/);
  });

  it('checks the password again if it changes before the login is applied', async () => {
    const { state, add, logIn, passwords, authentication } = await setUp();
    await add('ann', 'old');
    state.enable({});
    const other = await passwords.hash('new');
    const { simple } = authentication.access;
    const digest = simple.digest.bind(simple);
    simple.digest = (letters) => {
      state.give(commands.changePassword('ann', other));
      return digest(letters);
    };
    await expect(logIn('ann', 'old')).rejects.toThrow(messageOf('authFailed'));
    expect(state.machine.tokens.isEmpty).toBe(true);
  });

  it.each([false, true])('upgrades a hash with too few iterations; signed: %s', async (signs) => {
    const signed = signs && { signed: await openSigned() };
    const { state, node, logIn, passwords } = await setUp({ iterations: 2_000, ...signed });
    state.give(commands.addUser('ann', await new Passwords(1_000).hash('secret')));
    state.enable({});
    const { revision } = state.machine.auth;
    await Promise.all([logIn('ann', 'secret'), logIn('ann', 'secret')]);
    await logIn('ann', 'secret');
    const upgrades = node.proposed.flatMap(({ request }) =>
      request.case === 'authLogin' && request.value.upgradedHash ? [request.value] : [],
    );
    expect(upgrades).toHaveLength(1);
    const hash = state.machine.auth.user('ann')?.passwordHash ?? '';
    expect(passwords.isOutdated(hash)).toBe(false);
    expect(state.machine.auth.revision).toBe(revision);
  });

  it('returns a signed token if configured', async () => {
    const signed = await openSigned();
    const { state, node, add, logIn } = await setUp({ signed });
    await add('ann', 'secret');
    state.enable({});
    const token = await logIn('ann', 'secret');
    expect(await signed.verify(token, NOW)).toEqual({
      username: 'ann',
      subject: '',
      authRevision: BigInt(state.machine.auth.revision),
      expiresMs: NOW + 60_000,
    });
    expect(node.proposed).toEqual([]);
  });
});

describe('the leader', () => {
  /** Waits for password hashing, which does not use the test's timers. */
  const until = async (done: () => boolean) => {
    for (let i = 0; i < 200 && !done(); i++) await new Promise((next) => setTimeout(next, 5));
    expect(done()).toBe(true);
  };

  it('enables authentication once, with the configured root password', async () => {
    const { state, authentication, logIn } = await setUp({ rootPassword: 'hunter2' });
    authentication.leaderTasks.promoted();
    await until(() => state.machine.auth.enabled);
    expect(await logIn('root', 'hunter2')).toMatch(/\./);
    state.give(commands.disable());
    authentication.leaderTasks.promoted();
    await new Promise((next) => setTimeout(next, 50));
    expect(state.machine.auth.enabled).toBe(false);
  });

  it.each([true, false])("replaces root's password from etcd; enabled: %s", async (isEnabled) => {
    const { state, authentication, logIn } = await setUp({ rootPassword: 'hunter2' });
    for (const name of ['root', 'ann']) state.give(commands.addUser(name, '$2a$10$etcd'));
    state.give(commands.grantRole('root', 'root'));
    if (isEnabled) state.give(commands.enable());
    const { auth } = state.machine;
    authentication.leaderTasks.promoted();
    await until(() => auth.enabled && auth.user('root')?.passwordHash !== '$2a$10$etcd');
    expect(await logIn('root', 'hunter2')).toMatch(/\./);
    expect(auth.user('ann')?.passwordHash).toBe('$2a$10$etcd');
  });

  it('retries if it has no quorum', async () => {
    const { state, node, environment, authentication } = await setUp({ rootPassword: 'hunter2' });
    node.hasQuorum = false;
    authentication.leaderTasks.promoted();
    await until(() => environment.timers.length > 0);
    node.hasQuorum = true;
    await environment.fireNext();
    await until(() => state.machine.auth.enabled);
  });

  it('retries if too many passwords are being hashed', async () => {
    const { state, environment, authentication, passwords } = await setUp({
      rootPassword: 'hunter2',
    });
    vi.spyOn(passwords, 'hash').mockRejectedValueOnce(EtcdError.of('tooManyLogins'));
    authentication.leaderTasks.promoted();
    await environment.pass(2_000);
    await until(() => state.machine.auth.enabled);
  });

  it('is the only member that enables authentication', async () => {
    const { state, node, authentication } = await setUp({ rootPassword: 'hunter2' });
    node.leader = '2';
    authentication.leaderTasks.promoted();
    await new Promise((next) => setTimeout(next, 50));
    expect(state.machine.auth.enabled).toBe(false);
  });

  it('revokes expired tokens, in a sleeping cluster when the last one has expired', async () => {
    const { state, authentication, environment, add, logIn } = await setUp();
    const { leaderTasks: tasks } = authentication;
    expect(suspend(tasks)).toBeNull();
    await add('ann', 'secret');
    state.enable({});
    await logIn('ann', 'secret');
    await logIn('ann', 'secret');
    runDue(tasks, environment);
    expect(suspend(tasks)).toBe(environment.timeMs + 300_001);
    await environment.pass(300_001);
    expect(state.machine.tokens.isEmpty).toBe(false);
    runDue(tasks, environment);
    await environment.pass(0);
    expect(state.machine.tokens.isEmpty).toBe(true);
    expect(suspend(tasks)).toBeNull();
  });

  it('reads no token when a later instance wakes and falls asleep before that time', async () => {
    const { state, authentication, environment, add, logIn, node } = await setUp();
    await add('ann', 'secret');
    state.enable({});
    await logIn('ann', 'secret');
    const dueMs = suspend(authentication.leaderTasks);
    const tokens = vi.spyOn(state.machine, 'tokens', 'get');
    const { leaderTasks: tasks } = new Authentication(environment, node.node);
    await environment.pass(60_000);
    runDue(tasks, environment);
    expect(suspend(tasks)).toBe(dueMs);
    expect(tokens).not.toHaveBeenCalled();
  });
});
