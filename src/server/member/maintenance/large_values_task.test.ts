import { create } from '@bufbuild/protobuf';
import { beforeEach, describe, expect, it } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { deleteRange, Single } from '../../../../test/support/state/single.ts';
import {
  ClusterVersionSetSchema,
  DowngradeInfoSetSchema,
} from '../../../shared/api/gen/command_pb.ts';
import { must } from '../../../shared/lib/assert.ts';
import { BinaryReader } from '../../../shared/lib/binary.ts';
import { META_KEY } from '../../state/meta.ts';
import { ALL_KEYS } from '../../state/mvcc/key_range.ts';
import { LargeValuesTask } from './large_values_task.ts';

const KEYS = Array.from({ length: 300 }, (_, i) => `key ${1_000 + i}`);

describe('large values', () => {
  let single: Single;
  let environment: FakeEnvironment;
  let node: FakeNode;
  let task: LargeValuesTask;

  /** Starts an instance of the member with the rows of the one before. */
  const start = () => {
    single.restart();
    environment = new FakeEnvironment();
    node = new FakeNode(environment, single);
    task = new LargeValuesTask(environment, node.node);
    task.run();
  };
  beforeEach(() => {
    single = new Single();
    for (const key of KEYS) single.put(key, key.repeat(150));
    single.machine.flush();
    start();
  });

  const setLevel = () => {
    const value = create(ClusterVersionSetSchema, {
      version: '3.5.0',
      // The level that brought the table: only a downgrade from it moves the values back.
      featureLevel: 1,
    });
    node.commit({ case: 'clusterVersionSet', value });
    task.run();
  };
  const downgrade = (enabled: boolean) => {
    const value = create(DowngradeInfoSetSchema, { enabled, targetVersion: '3.4.0' });
    node.commit({ case: 'downgradeInfoSet', value });
  };
  /** Checks the version of the rows, of which earlier releases know only 2, and what they hold. */
  const expectVersion = (version: number) => {
    single.machine.flush();
    const row = must(single.store.get('meta', META_KEY), 'the state');
    expect(new BinaryReader(row).varint()).toBe(version);
    expect(single.store.count('value', ALL_KEYS)).toBe(version === 3 ? KEYS.length : 0);
    expect(single.found('\0', '\0')).toEqual(KEYS.map((key) => `${key}=${key.repeat(150)}`));
  };

  it('move once all members know the feature, and back for an announced downgrade', async () => {
    await environment.pass(60_000);
    expectVersion(2);
    expect(environment.timers).toEqual([]);

    setLevel();
    expect(single.machine.largeValues.areMoving).toBe(true);
    await environment.pass(1_000);
    expectVersion(3);
    expect(environment.timers).toEqual([]);
    expect(task.obstacle).toBeNull();

    downgrade(true);
    expect(task.obstacle).toMatch(/waiting until .* converted for the previous release/);
    task.run();
    expect(task.obstacle).not.toBeNull();
    await environment.pass(1_000);
    expect(task.obstacle).toBeNull();
    expectVersion(2);
    downgrade(false);
    task.run();
    expect(environment.timers).toEqual([]);
    expect(node.failures).toEqual([]);
  });

  it('continue after a restart, and do not move again after a complete one', async () => {
    setLevel();
    start();
    expect(single.machine.largeValues.areMoving).toBe(true);
    await environment.pass(1_000);
    expectVersion(3);
    start();
    expect(environment.timers).toEqual([]);
  });

  it('wait without a timer while the database has no room for the earlier format', async () => {
    setLevel();
    await environment.pass(1_000);
    single.store.roomBytes = () => -1;
    downgrade(true);
    task.run();
    expect([task.obstacle, environment.timers]).toEqual([expect.stringMatching(/delete keys/), []]);
    expectVersion(3);
    single.store.roomBytes = () => 1e9;
    task.applied(node.commit({ case: 'deleteRange', value: deleteRange('none') }));
    await environment.pass(1_000);
    expectVersion(2);
  });

  it('wait while a snapshot is read', async () => {
    const snapshot = single.machine.openSnapshot();
    setLevel();
    await environment.pass(1_000);
    expect(single.store.count('value', ALL_KEYS)).toBe(0);
    single.snapshotChunks(snapshot);
    await environment.pass(1_000);
    expectVersion(3);
  });
});
