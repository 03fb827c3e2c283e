import fc from 'fast-check';
import { expect, test } from 'vitest';
import { auth as commands, Guarded, READ, READWRITE } from '../../../../test/support/state/auth.ts';
import { put, range } from '../../../../test/support/state/single.ts';
import type { InitialAuth } from '../../../shared/api/clusters/definition.ts';
import { mergeOptions, parseClusterOptions } from '../../../shared/api/clusters/options.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { must } from '../../../shared/lib/assert.ts';
import { writeInitialState } from '../member_commands.ts';
import { StateMachine } from '../state_machine.ts';
import { MemoryTableStore } from '../store/memory_store.ts';

const founder = { id: 1n, name: 'm1', clientUrls: [], peerUrls: ['do://m1'], isLearner: false };

/** What the options define, with a stand-in for the hash of each password. */
function authOf(options: unknown): InitialAuth | null {
  const { auth } = mergeOptions({}, parseClusterOptions(JSON.stringify(options)));
  if (auth === null) return null;
  const users = auth.users.map(({ name, password, roles }) => {
    return { name, passwordHash: password && `hash of ${password}`, roles };
  });
  return { roles: auth.roles, users };
}

function begun(auth: InitialAuth | null) {
  const store = new MemoryTableStore();
  writeInitialState(store, { index: 1, term: 0 }, [founder], auth);
  return { store, machine: new StateMachine(store) };
}

const OPTIONS = {
  roles: {
    writer: [{ permType: 'READWRITE', key_utf8: '', prefix: true }],
    reader: [{ permType: 'READ', key_utf8: 'a' }],
  },
  users: { ann: { password: 'secret', roles: ['writer', 'reader'] } },
};

test('the first state has what the commands would have made', () => {
  const { machine, store } = begun(authOf(OPTIONS));
  const other = new Guarded();
  const requests = [
    ...['root', 'writer', 'reader'].map(commands.addRole),
    commands.allow('writer', READWRITE, '\0', '\0'),
    commands.allow('reader', READ, 'a'),
    commands.addUser('ann', 'hash of secret'),
    ...['root', 'writer', 'reader'].map((name) => commands.addUser(name, '', true)),
    ...['writer', 'reader'].map((role) => commands.grantRole('ann', role)),
    ...['root', 'writer', 'reader'].map((name) => commands.grantRole(name, name)),
    commands.enable(),
  ];
  for (const request of requests) expect(other.refusal(request)).toBeNull();
  const usersOf = ({ auth }: StateMachine) =>
    [...auth.users()].map((user) => ({ ...user, passwordRevision: 0 }));
  expect(usersOf(machine)).toEqual(usersOf(other.machine));
  expect([...machine.auth.roles()]).toEqual([...other.machine.auth.roles()]);
  expect(machine.auth.enabled && machine.auth.everEnabled).toBe(true);
  expect(machine.auth.revision).toBe(other.machine.auth.revision);
  expect(machine.appliedIndex).toBe(1);
  // One for each role and user, and one for the settings of authentication.
  expect(store.rowsWritten - begun(null).store.rowsWritten).toBe(3 + 4 + 1);
});

test('authentication is in force from the first request on', () => {
  const guarded = new Guarded();
  guarded.store = begun(authOf(OPTIONS)).store;
  guarded.restart();
  const { machine } = guarded;
  const write = { case: 'put', value: put('b') } as const;
  expect(guarded.refusal(write, guarded.as('writer'))).toBeNull();
  expect(guarded.refusal(write, guarded.as('reader'))).toBe('etcdserver: permission denied');
  expect(guarded.refusal(write, guarded.as(''))).toBe('etcdserver: user name is empty');
  expect(machine.range(range('a'), guarded.as('reader')).kvs).toEqual([]);
  expect(() => machine.range(range('b'), guarded.as('reader'))).toThrow('permission denied');
});

const bytes = fc.uint8Array({ maxLength: 3 }).map((key) => Buffer.from(key).toString('base64'));
const permission = fc.record(
  { permType: fc.constantFrom('READ', 'WRITE', 'READWRITE', 2), key: bytes, range_end: bytes },
  { requiredKeys: ['permType'] },
);
const name = fc.oneof(
  fc.constantFrom('root', 'a', 'b', '__proto__'),
  fc.string({ unit: 'binary' }),
);
const options = fc.record({
  roles: fc.dictionary(name, fc.array(permission, { maxLength: 3 }), { maxKeys: 3 }),
  users: fc.dictionary(
    name,
    fc.record({ roles: fc.uniqueArray(name, { maxLength: 2 }) }, { requiredKeys: [] }),
    { maxKeys: 3 },
  ),
});

test('the state accepts whatever the options may define', () => {
  let accepted = 0;
  fc.assert(
    fc.property(options, (given) => {
      let auth: InitialAuth | null;
      try {
        auth = authOf(given);
      } catch (error) {
        expect(error).toBeInstanceOf(EtcdError);
        return;
      }
      const { machine } = begun(auth);
      expect(machine.auth.enabled).toBe(auth !== null);
      if (auth === null) return;
      accepted++;
      const root = must(machine.auth.user('root'), 'root exists');
      expect(root.roles).toContain('root');
      expect([...machine.auth.users()]).toHaveLength(auth.users.length);
    }),
    { seed: 19, numRuns: 500 },
  );
  expect(accepted).toBeGreaterThan(50);
});
