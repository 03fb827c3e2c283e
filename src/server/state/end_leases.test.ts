import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { leaseInfo, Single } from '../../../test/support/state/single.ts';
import { AlarmRequestSchema, AlarmType } from '../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../shared/config.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { endLeases } from './end_leases.ts';
import type { Attachment } from './lease.ts';
import { resetClusterIdentity } from './reset_cluster_identity.ts';

const isMarked = ({ key }: Attachment) => textOf(key).startsWith('marked/');

/** Ends the leases in the rows of the member. @returns their number, and that of the slices */
function end(member: Single, memory = limits) {
  member.machine.flush();
  const work = endLeases(member.store, isMarked, memory);
  for (let slices = 1; ; slices++) {
    const step = work.next();
    if (!step.done) continue;
    member.restart();
    return { count: step.value, slices };
  }
}

function withLeases(keysByLease: readonly (readonly string[])[], value = 'v'): Single {
  const member = new Single();
  member.enableFeatures();
  for (const [i, keys] of keysByLease.entries()) {
    member.grant(BigInt(i + 1));
    for (const key of keys) member.put(key, value, { lease: BigInt(i + 1) });
  }
  return member;
}

it('ends each matching lease with all its keys in one revision, and leaves the others', () => {
  const member = withLeases([['a', 'marked/1', 'marked/2', 'z'], ['b'], [], ['marked/3']]);
  member.put('marked/plain', 'v');
  const { revision } = member.machine;
  expect(end(member).count).toBe(2);
  expect(member.found('\0', '\0')).toEqual(['b=v', 'marked/plain=v']);
  expect(member.machine).toMatchObject({ revision: revision + 1, keyCount: 2, leaseCount: 2 });
  expect(member.machine.leases().map(({ id }) => id)).toEqual([2n, 3n]);
  expect(leaseInfo(member.machine, 2n, true)?.keys.map(textOf)).toEqual(['b']);
  member.grant(1n);
  expect(leaseInfo(member.machine, 1n, true)?.keys).toEqual([]);
});

it('changes nothing without a matching lease', () => {
  const member = withLeases([['a']]);
  const before = member.snapshotChunks();
  expect(end(member)).toEqual({ count: 0, slices: 1 });
  expect(member.snapshotChunks()).toEqual(before);
});

it('ends leases under the alarm CORRUPT, and frees their large values', () => {
  const member = withLeases([['marked/1', 'large']], 'v'.repeat(100_000));
  const value = create(AlarmRequestSchema, { action: 1, alarm: AlarmType.CORRUPT, memberID: 1n });
  member.apply({ case: 'alarm', value });
  expect(member.machine.alarms()).toHaveLength(1);
  expect(end(member).count).toBe(1);
  resetClusterIdentity(member.store, 1);
  member.restart();
  while (member.machine.compactSlice());
  expect(member.machine.keyCount).toBe(0);
  expect(member.machine.sizeBytes).toBeLessThan(10_000);
});

it.for([
  ['many leases', Array.from({ length: 1_000 }, (_, i) => [`marked/${i}`])],
  ['a lease with many keys', [Array.from({ length: 1_000 }, (_, i) => `marked/${i}`)]],
  ['a long search', [Array.from({ length: 9_000 }, (_, i) => `other/${i}`), ['marked/1']]],
] as const)('takes slices for %s, and its result does not depend on its caches', ([, keys]) => {
  const [large, small] = [withLeases(keys), withLeases(keys)];
  expect(end(large).slices).toBeGreaterThan(1);
  end(small, { ...limits, kvCacheEntriesMax: 2, versionIndexBytesMax: 0 } as typeof limits);
  expect(large.found('marked/', 'marked0')).toEqual([]);
  expect(small.machine.hashKv(0)).toEqual(large.machine.hashKv(0));
});
