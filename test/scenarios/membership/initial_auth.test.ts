import { expect, it } from 'vitest';
import type { InitialAuth } from '../../../src/shared/api/clusters/definition.ts';
import { changes, Rig } from './rig.ts';

const AUTH: InitialAuth = {
  roles: [{ name: 'writer', permissions: [{ type: 'WRITE', key: 'YQ==', rangeEnd: '' }] }],
  users: [
    { name: 'root', passwordHash: 'hash', roles: ['root'] },
    { name: 'writer', passwordHash: null, roles: ['writer'] },
  ],
};

it('gives founders the same roles and users, and later members by a snapshot', () => {
  const rig = new Rig([1, 2, 3], AUTH);
  rig.until('a leader', () => rig.leader !== null);
  rig.put('a', () => rig.leader);
  rig.start('0000000000000004');
  const isMade = (members: readonly unknown[]) => members.length === 4;
  rig.change(changes.add(4, true), isMade);
  rig.put('b', () => rig.leader);
  const machines = () => [1, 2, 3, 4].map((n) => rig.node(n).machine);
  rig.until('all have applied it', () => {
    const [first, ...others] = machines().map(({ appliedIndex }) => appliedIndex);
    return others.every((index) => index === first);
  });
  const [first, ...others] = machines();
  expect(first?.auth.enabled).toBe(true);
  expect(first?.auth.user('writer')?.roles).toEqual(['writer']);
  for (const machine of others) {
    const { appliedIndex, auth } = machine;
    expect(machine.chainAt(appliedIndex)).toEqual(first?.chainAt(appliedIndex));
    expect([...auth.users()]).toEqual([...(first?.auth.users() ?? [])]);
    expect([...auth.roles()]).toEqual([...(first?.auth.roles() ?? [])]);
    expect(auth.revision).toBe(first?.auth.revision);
  }
});
