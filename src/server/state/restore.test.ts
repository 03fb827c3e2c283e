import { create } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { Single } from '../../../test/support/state/single.ts';
import type { InitialAuth } from '../../shared/api/clusters/definition.ts';
import { AuthRoleAddRequestSchema } from '../../shared/api/gen/rpc_pb.ts';
import { must } from '../../shared/lib/assert.ts';
import { writeInitialState } from './member_commands.ts';
import { readMeta } from './meta.ts';
import { installBackup, receiveBackup } from './restore.ts';

const LARGE = 'x'.repeat(1_000);
const FOUNDER = { id: 1n, name: 'm1', clientUrls: [], peerUrls: ['do://m1'], isLearner: false };

/** Restores a backup of the source at the target, which then founds a cluster of one member. */
function restore(
  source: Single,
  target: Single,
  auth: InitialAuth | null = null,
  bump = 0,
): Single {
  const chunks = source.snapshotChunks();
  const receiver = receiveBackup(target.store);
  for (const chunk of chunks) receiver.write(chunk);
  receiver.finish();
  installBackup(target.store, bump);
  writeInitialState(target.store, { index: 1, term: 0 }, [FOUNDER], auth);
  target.restart();
  return target;
}

describe('large values', () => {
  it('are restored at a member that keeps such values in rows of their own', () => {
    const member = new Single();
    member.enableFeatures();
    member.put('k', LARGE);
    member.machine.flush();
    expect(readMeta(member.store).hasLargeValues).toBe(true);
    restore(member, member);
    expect(member.found('k')).toEqual([`k=${LARGE}`]);
    expect(member.machine.largeValues).toMatchObject({ areSeparate: true, areMoving: false });
    expect(readMeta(member.store).hasLargeValues).toBe(true);
    expect(member.found('k')).toEqual([`k=${LARGE}`]);
  });

  it('get no such rows at a revision that is too high for their keys', () => {
    const member = restore(new Single(), new Single(), null, 2 ** 43);
    member.put('k', LARGE);
    member.machine.moveLargeValues(true);
    expect(readMeta(member.store).hasLargeValues).toBe(false);
    expect(member.found('k')).toEqual([`k=${LARGE}`]);
  });
});

describe('a cluster that is defined with roles', () => {
  const definedWith = (...names: string[]): InitialAuth => ({
    roles: names.map((name) => ({ name, permissions: [] })),
    users: [{ name: 'root', passwordHash: null, roles: ['root'] }],
  });
  const rolesOf = ({ machine }: Single) => [...machine.auth.roles()].map(({ name }) => name);

  it('gets those of a backup with authentication', () => {
    const source = restore(new Single(), new Single(), definedWith('reader', 'saved'));
    const restored = restore(source, new Single(), definedWith('reader', 'other'));
    expect(rolesOf(restored)).toEqual(['reader', 'root', 'saved']);
    expect(restored.machine.auth.enabled).toBe(true);
  });

  it('stays closed after a backup that never had authentication', () => {
    const source = new Single();
    for (const name of ['reader', 'saved']) {
      source.apply({ case: 'authRoleAdd', value: create(AuthRoleAddRequestSchema, { name }) });
    }
    const restored = restore(source, new Single(), definedWith('reader', 'other'));
    expect(rolesOf(restored)).toEqual(['other', 'reader', 'root', 'saved']);
    expect(must(restored.machine.auth.user('root'), 'root').roles).toEqual(['root']);
    expect(restored.machine.auth.enabled).toBe(true);
  });
});
