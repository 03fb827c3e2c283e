import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { Guarded } from '../../../../test/support/state/auth.ts';
import { deleteRange, installed, put } from '../../../../test/support/state/single.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import { DowngradeInfoSetSchema, LeaseExpireSchema } from '../../../shared/api/gen/command_pb.ts';
import {
  CompactionRequestSchema,
  LeaseGrantRequestSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { ALL_KEYS } from './key_range.ts';

const NOW = 1_766_500_000_000;

const putOf = (key: string): Command['request'] => ({ case: 'put', value: put(key, 'v') });
const compactionOf = (revision: number): Command['request'] => ({
  case: 'compaction',
  value: create(CompactionRequestSchema, { revision: BigInt(revision) }),
});

describe('time and user of a revision', () => {
  let member: Guarded;
  beforeEach(() => {
    member = new Guarded();
    member.enableFeatures();
  });

  const infos = (machine = member.machine) =>
    Array.from({ length: machine.revision - 1 }, (_, i) => {
      const info = machine.revisionInfo(i + 2);
      return info && [info.timeMs - NOW, info.user];
    });

  it('are those of its command', () => {
    const as = (user: string) => member.as(user);
    member.give(putOf('a'), as('ann'), NOW + 5);
    member.give(putOf('b'), as('zoë'), NOW + 3);
    member.give(putOf('b'), undefined, NOW + 3);
    member.give(putOf('c'), as('ann'), NOW + 9_000_000);
    const expected = [
      [5, 'ann'],
      [3, 'zoë'],
      [3, ''],
      [9_000_000, 'ann'],
    ];
    expect(infos()).toEqual(expected);
    member.machine.flush();
    expect(infos()).toEqual(expected);
    member.restart();
    expect(infos()).toEqual(expected);
    expect(member.machine.revisionInfo(1)).toBeNull();
    expect(member.machine.revisionInfo(6)).toBeNull();
  });

  it('are kept only for commands that make a revision', () => {
    member.give(putOf('a'), undefined, NOW);
    const nothing: Command['request'] = { case: 'deleteRange', value: deleteRange('none') };
    const refused: Command['request'] = { case: 'put', value: put('a', 'v', { lease: 9n }) };
    for (const request of [nothing, refused]) member.give(request, undefined, NOW + 1);
    member.give(putOf('a'), undefined, NOW + 2);
    expect(infos()).toEqual([
      [0, ''],
      [2, ''],
    ]);
  });

  it('of an expired lease have no user', () => {
    const ID = 7n;
    member.give({ case: 'leaseGrant', value: create(LeaseGrantRequestSchema, { ID, TTL: 9n }) });
    const attached = put('a', 'v', { lease: ID });
    member.give({ case: 'put', value: attached }, member.as('ann'), NOW);
    const value = create(LeaseExpireSchema, { leaseId: ID, generation: 1n });
    member.give({ case: 'leaseExpire', value }, undefined, NOW + 9_000);
    expect(infos()).toEqual([
      [0, 'ann'],
      [9_000, ''],
    ]);
  });

  it('cost one row for each flush', () => {
    const written = vi.spyOn(member.store, 'put');
    for (let flush = 0; flush < 20; flush++) {
      for (let i = 0; i < limits.overlayCommandsMax / 4; i++) {
        member.give(putOf('a'), member.as(`user${i % 3}`), NOW + 40 * i);
      }
      written.mockClear();
      member.machine.flush();
      const rows = written.mock.calls.filter(([table]) => table === 'revision');
      expect(rows.map(([, { length }]) => length)).toEqual([1]);
    }
    expect(member.store.count('revision', ALL_KEYS)).toBeLessThan(10);
  });

  it('of a clock that is wrong are still stored', () => {
    for (const timeMs of [-5, Number.MAX_SAFE_INTEGER, 0])
      member.give(putOf('a'), undefined, timeMs);
    const times = [2, 3, 4].map((revision) => member.machine.revisionInfo(revision)?.timeMs);
    expect(times).toEqual([0, 2 ** 50, 0]);
  });

  it('end with the compaction of the revision, and so do their rows', () => {
    const rows = 3 * limits.compactionRowsPerStep;
    for (let row = 0; row < rows; row++) {
      for (let i = 0; i < 3; i++) member.give(putOf('a'), undefined, NOW + row);
      member.machine.flush();
      member.restart();
    }
    expect(member.store.count('revision', ALL_KEYS)).toBe(rows);
    const { revision } = member.machine;
    member.give(compactionOf(revision - 4));
    const expected = infos();
    expect(expected.filter((info) => info !== null)).toHaveLength(5);
    while (member.machine.compactSlice());
    expect(member.machine.compactionPending).toBe(false);
    expect(infos()).toEqual(expected);
    expect(member.store.count('revision', ALL_KEYS)).toBe(2);
  });

  it('are in a snapshot as of its revision', () => {
    for (let i = 0; i < 4; i++) member.give(putOf('a'), member.as('ann'), NOW + i);
    const snapshot = member.machine.openSnapshot();
    const expected = infos();
    for (let i = 0; i < 4; i++) member.give(putOf('a'), member.as('bob'), NOW + i);
    member.machine.flush();
    const machine = installed(member.snapshotChunks(snapshot));
    expect(infos(machine)).toEqual(expected);
    expect(machine.revisionInfo(6)).toBeNull();
  });
});

describe('while some members do not know the table', () => {
  const downgrade = (enabled: boolean): Command['request'] => ({
    case: 'downgradeInfoSet',
    value: create(DowngradeInfoSetSchema, { enabled, targetVersion: '3.4.0' }),
  });

  it('times and users are unknown, and no rows are written', () => {
    const member = new Guarded();
    member.give(putOf('a'), undefined, NOW);
    member.machine.flush();
    expect(member.machine.revisionInfo(2)).toBeNull();
    expect(member.store.count('revision', ALL_KEYS)).toBe(0);
  });

  it('snapshots do not contain it, although this member has rows', () => {
    const member = new Guarded();
    // The level that brought the table: a downgrade goes back by one.
    member.enableFeatures(1);
    member.give(putOf('a'), undefined, NOW);
    const before = member.machine.openSnapshot();
    member.give(downgrade(true));
    member.give(putOf('a'), undefined, NOW + 1);
    for (const snapshot of [before, member.machine.openSnapshot()]) {
      expect(installed(member.snapshotChunks(snapshot)).revisionInfo(2)).toBeNull();
    }
    member.give(downgrade(false));
    member.enableFeatures();
    member.give(putOf('a'), undefined, NOW + 2);
    const times = [2, 3, 4].map((revision) => member.machine.revisionInfo(revision)?.timeMs);
    expect(times).toEqual([NOW, undefined, NOW + 2]);
  });
});
