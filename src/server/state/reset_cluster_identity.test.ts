import { expect, it } from 'vitest';
import { eventsFrom } from '../../../test/support/state/events.ts';
import { Single } from '../../../test/support/state/single.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { resetClusterIdentity } from './reset_cluster_identity.ts';

function filled(): Single {
  const member = new Single();
  for (let i = 0; i < 20; i++) member.put(`k${i % 5}`, `${i}`);
  member.delete('k4');
  member.machine.flush();
  return member;
}

it('a restored store keeps keys and history and starts a new log', () => {
  const member = filled();
  const { revision } = member.machine;
  const { hash } = member.machine.hashKv(0);
  resetClusterIdentity(member.store);
  member.restart();
  expect(member.machine).toMatchObject({ appliedIndex: 0, revision, compactRevision: -1 });
  expect(member.machine.hashKv(0).hash).toBe(hash);
  expect(member.found('k0', 'l', { revision: 6n })).toHaveLength(5);
});

it('a higher revision invalidates the revisions that clients know', () => {
  const member = filled();
  const { revision } = member.machine;
  const keys = member.found('k', 'l');
  resetClusterIdentity(member.store, 1_000);
  member.restart();
  const raised = revision + 1_000;
  expect(member.machine).toMatchObject({ revision: raised, compactRevision: raised });
  expect(member.found('k', 'l')).toEqual(keys);
  expect(member.found('k', 'l', { revision: BigInt(raised) })).toEqual(keys);
  const compacted = 'etcdserver: mvcc: required revision has been compacted';
  for (const remembered of [2, revision, raised - 1]) {
    expect(member.found('k', 'l', { revision: BigInt(remembered) })).toBe(compacted);
  }
  expect(() => eventsFrom(member.machine, revision + 1, false)).toThrow(compacted);
  while (member.machine.compactionPending) member.machine.compactSlice();
  member.put('k0', 'later');
  expect(member.machine.revision).toBe(raised + 1);
  expect(member.store.get('dead', utf8('k4'))).toBeNull();
});

it('a revision cannot exceed the safe integer range', () => {
  const member = filled();
  expect(() => resetClusterIdentity(member.store, 2 ** 52)).toThrow(/is above 4503599627370496/);
});
