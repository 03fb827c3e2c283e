import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { installed, Single } from '../../../test/support/state/single.ts';
import {
  ClusterVersionSetSchema,
  DowngradeInfoSetSchema,
} from '../../shared/api/gen/command_pb.ts';
import { FEATURE_LEVEL, levelBefore } from '../../shared/config/features.ts';
import { must } from '../../shared/lib/assert.ts';
import { ALL_KEYS } from './mvcc/key_range.ts';

describe('cluster version', () => {
  let member: Single;
  beforeEach(() => {
    member = new Single();
  });
  const agree = (version: string, featureLevel = 0) =>
    member.answer({
      case: 'clusterVersionSet',
      value: create(ClusterVersionSetSchema, { version, featureLevel }),
    });
  const downgrade = (enabled: boolean, targetVersion = '') =>
    member.answer({
      case: 'downgradeInfoSet',
      value: create(DowngradeInfoSetSchema, { enabled, targetVersion }),
    });

  it('only increases', () => {
    expect(member.machine.version.version).toBeNull();
    for (const [proposed, expected] of [
      ['3.5.0', '3.5.0'],
      ['3.4.0', '3.5.0'],
      ['3.10.0', '3.10.0'],
      ['3.9.0', '3.10.0'],
      ['4.0.0', '4.0.0'],
    ] as const) {
      expect(agree(proposed)).toEqual({});
      expect(member.machine.version.version, proposed).toBe(expected);
    }
  });

  it('allows one downgrade at a time, which can be cancelled', () => {
    agree('3.5.0');
    expect(downgrade(false)).toBe('etcdserver: no inflight downgrade job');
    downgrade(true, '3.4.0');
    expect(downgrade(true, '3.4.0')).toBe('etcdserver: cluster has a downgrade job in progress');
    expect(member.machine.version).toMatchObject({ version: '3.5.0', downgradeTarget: '3.4.0' });
    downgrade(false);
    expect(member.machine.version).toMatchObject({ version: '3.5.0', downgradeTarget: null });
  });

  it('enables features when all members know them, and not during a downgrade', () => {
    const { machine } = member;
    expect(machine.supports('lossNotice')).toBe(false);
    agree('3.5.0', FEATURE_LEVEL);
    expect(machine.supports('lossNotice')).toBe(true);
    agree('3.5.0');
    expect(machine.version.featureLevel).toBe(FEATURE_LEVEL);
    downgrade(true, '3.4.0');
    agree('3.5.0', FEATURE_LEVEL);
    expect(machine.version.featureLevel).toBe(levelBefore(FEATURE_LEVEL));
    downgrade(false);
    agree('3.5.0', FEATURE_LEVEL);
    expect(machine.version.featureLevel).toBe(FEATURE_LEVEL);
  });

  // Members of earlier builds apply the same entry at the levels that they know.
  it.each([
    [0, 0],
    [1, 0],
    [2, 1],
    [3, 1],
  ])('a downgrade from level %i sets level %i', (from, to) => {
    agree('3.5.0', from);
    downgrade(true, '3.4.0');
    expect(member.machine.version.featureLevel).toBe(to);
  });

  it.each([
    [6, { heldTarget: '3.4.0', heldLevel: 6 }, 6],
    [7, { heldTarget: '3.4.0', heldLevel: 6 }, 6],
    [5, { downgradeTarget: '3.4.0' }, 5],
    [6, { downgradeTarget: '3.4.0' }, 5],
  ])('a downgrade inside the delay at level %i, by %j, leaves level %i', (from, fields, to) => {
    agree('3.5.0', from);
    const value = create(ClusterVersionSetSchema, { version: '3.5.0', ...fields });
    member.answer({ case: 'clusterVersionSet', value });
    expect(member.machine.version).toMatchObject({ downgradeTarget: '3.4.0', featureLevel: to });
  });

  it('stops a member whose release does not know the features in use', () => {
    expect(() => agree('3.5.0', FEATURE_LEVEL + 1)).toThrow(/later release .* upgrade this member/);
    agree('3.5.0', FEATURE_LEVEL);
    member.machine.flush();
    const [row] = member.store.scan('version', ALL_KEYS, 1);
    const { key, value } = must(row, 'the version');
    const later = value.slice();
    later[later.length - 1] = FEATURE_LEVEL + 1;
    member.store.put('version', [{ key, value: later }]);
    expect(() => member.restart()).toThrow(/later release .* upgrade this member/);
  });

  it('survives restarts and is part of snapshots', () => {
    agree('3.5.0', FEATURE_LEVEL);
    downgrade(true, '3.4.0');
    downgrade(false);
    agree('3.5.0', FEATURE_LEVEL);
    const expected = { version: '3.5.0', downgradeTarget: null, featureLevel: FEATURE_LEVEL };
    // An earlier release must not apply the entries before a downgrade again.
    expect(member.machine.needsFlush()).toBe(true);
    expect(installed(member.snapshotChunks()).version).toEqual(expected);
    member.machine.flush();
    member.restart();
    expect(member.machine.version).toEqual(expected);
  });
});
