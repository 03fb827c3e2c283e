import { create } from '@bufbuild/protobuf';
import { describe, expect, it, vi } from 'vitest';
import { FakeEnvironment } from '../../../../test/support/member/fake_environment.ts';
import { FakeNode } from '../../../../test/support/member/fake_node.ts';
import { deleteRange, ops, put, Single, txn } from '../../../../test/support/state/single.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import {
  AlarmRequest_AlarmAction as Action,
  AlarmRequestSchema,
  AlarmType,
  CompactionRequestSchema,
  LeaseGrantRequestSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { quotaPlan } from '../../settings/quota_plan.ts';
import type { FrameReply } from '../../transport/frame.ts';
import { KeyExpirer } from '../raft_node/key_expirer.ts';
import { CompactionTask } from './compaction_task.ts';
import { costBytes, Quota } from './quota.ts';

const request = {
  put: { case: 'put', value: put('key', 'value') },
  delete: { case: 'deleteRange', value: deleteRange('key') },
  grant: { case: 'leaseGrant', value: create(LeaseGrantRequestSchema, { ID: 1n, TTL: 60n }) },
  compact: { case: 'compaction', value: create(CompactionRequestSchema, { revision: 1n }) },
} satisfies Record<string, Command['request']>;

describe('the backend quota', () => {
  const NO_SPACE = EtcdError.of('noSpace');
  it('is the default or the configured value, up to the limit of the platform', () => {
    const most = limits.stateBytesMax;
    expect(quotaPlan(0, 2_000)).toEqual({ bytes: 2_000, notice: null });
    expect(quotaPlan(1_000, 2_000)).toEqual({ bytes: 1_000, notice: null });
    expect(quotaPlan(-1, 2_000)).toMatchObject({ bytes: most, notice: /no quota/ });
    expect(quotaPlan(most + 1, 2_000)).toMatchObject({ bytes: most, notice: /platform/ });
    expect(quotaPlan(most - 1, 2_000)).toMatchObject({ bytes: most - 1, notice: /twice/ });
  });

  it('counts only requests that need space, and the larger branch of a transaction', () => {
    expect(costBytes(request.put)).toBe(256 + 3 + 5);
    expect(costBytes(request.grant)).toBe(64);
    expect(costBytes(request.delete)).toBe(0);
    expect(costBytes(request.compact)).toBe(0);
    const nested = ops.txn({ success: [ops.put('a', '12'), ops.put('b')] });
    const value = txn({ success: [ops.put('a')], failure: [ops.range('a'), nested] });
    expect(costBytes({ case: 'txn', value })).toBe(256 + 3 + 256 + 1);
    expect(costBytes({ case: 'txn', value: txn({ success: [ops.delete('a')] }) })).toBe(0);
  });

  /** A member with room for so many bytes. */
  const setUp = (spare: number, reclaimSpace: 'none' | 'all' = 'none') => {
    const state = new Single();
    const quotaBackendBytes = state.machine.sizeBytes + spare;
    const environment = new FakeEnvironment({ quotaBackendBytes, reclaimSpace });
    const node = new FakeNode(environment, state);
    const quota = new Quota(
      environment,
      node.node,
      new CompactionTask(environment, node.node),
      new KeyExpirer(environment, node.node),
    );
    const refusal = () => new Promise((done) => quota.awaitRoom(request.put, () => {}, done));
    return { environment, quota, node, refusal };
  };
  const cost = costBytes(request.put);

  it('rejects the first request above it, and raises a single alarm', async () => {
    expect(setUp(cost + 1).quota.admits(request.put)).toBe(true);
    const { quota, node, refusal } = setUp(cost);
    expect(quota.admits(request.put)).toBe(false);
    expect(quota.admits(request.delete)).toBe(true);
    expect(await Promise.all([refusal(), refusal()])).toEqual([NO_SPACE, NO_SPACE]);
    expect(await refusal()).toEqual(NO_SPACE);
    expect(node.proposed).toHaveLength(1);
    expect(node.machine.alarms()).toMatchObject([{ memberID: 1n, alarm: AlarmType.NOSPACE }]);
  });

  it('fails a write that waits for room when the instance has ended', async () => {
    const { environment, node, refusal } = setUp(2 * cost, 'all');
    const refused = refusal();
    vi.spyOn(node.node, 'guard').mockReturnValue(null);
    vi.spyOn(node.node.machine, 'space').mockImplementation(() => expect.fail('it reads its size'));
    await environment.advance(limits.reclaimWaitMs);
    expect(await refused).toEqual(EtcdError.of('stopped'));
  });

  it('lets a release pass the writes that wait for room', () => {
    const { quota, refusal } = setUp(10_000, 'all');
    void refusal();
    expect([quota.admits(request.compact), quota.admits(request.delete)]).toEqual([false, true]);
  });

  it('counts the writes in flight, for which it raises no alarm', async () => {
    const { quota, node, refusal } = setUp(10_000);
    node.pendingBytes = 9_999;
    expect(quota.admits(request.put)).toBe(true);
    node.pendingBytes = 10_000;
    expect([quota.admits(request.put), quota.admits(request.delete)]).toEqual([false, true]);
    expect(await refusal()).toEqual(NO_SPACE);
    expect(node.proposed).toEqual([]);
  });

  it('makes the leader raise the alarm after a write that another member has admitted', () => {
    const { quota, node } = setUp(1);
    const [deleted, put] = [node.commit(request.delete), node.commit(request.put)];
    quota.applied(deleted);
    node.leader = '2';
    quota.applied(put);
    expect(node.proposed).toEqual([]);
    node.leader = '1';
    for (let i = 0; i < 2; i++) quota.applied(put);
    expect(node.proposed).toMatchObject([{ request: { case: 'alarm' } }]);
  });

  it('leaves room for compacted versions until their last reader has let them go', () => {
    const { quota, node } = setUp(10_000);
    const { single } = node;
    const snapshot = node.machine.openSnapshot();
    const overwrite = () => single.put('key', 'x'.repeat(4_000));
    while (quota.admits(request.put)) overwrite();
    single.compact(node.machine.revision);
    expect([node.machine.compactSlice(), quota.admits(request.put)]).toEqual([false, true]);
    snapshot.close();
    expect(quota.admits(request.put)).toBe(true);
    single.restart();
    expect(quota.admits(request.put)).toBe(true);
    while (node.machine.compactSlice());
    while (quota.admits(request.put)) overwrite();
    expect(node.machine.sizeBytes).toBeLessThan(16_000);
    single.compact(node.machine.revision);
    expect(quota.admits(request.put)).toBe(false);
  });

  it('rejects requests even if the alarm cannot be raised', async () => {
    const { node, refusal } = setUp(0);
    node.leader = null;
    expect(await refusal()).toEqual(NO_SPACE);
    expect(node.machine.alarms()).toEqual([]);
  });

  it('admits a deletion into the last of the headroom only behind a compaction', async () => {
    const { node, quota } = setUp(1e6);
    node.single.put('key', '');
    node.single.store.roomBytes = () => -limits.deletionHeadroomBytes;
    const admitted = () =>
      [request.put, request.delete, request.compact].map((each) => quota.admits(each));
    expect(admitted()).toEqual([false, false, true]);
    const refusal = await new Promise((done) => quota.awaitRoom(request.delete, () => {}, done));
    expect(String(refusal)).toContain('edgetcd compaction 2 --physical');
    node.single.compact(2);
    while (node.machine.compactSlice());
    expect(admitted()).toEqual([false, true, true]);
  });

  it('admits the write without which the last tombstones cannot be compacted', () => {
    const { node, quota } = setUp(100_000);
    for (let i = 0; i < 400; i++) node.single.put(`k${i}`.padEnd(800, 'x'), '');
    node.single.delete('k', 'l');
    node.single.compact(node.machine.revision);
    while (node.machine.compactSlice());
    expect(quota.admits(request.put)).toBe(true);
    node.single.put('key', '');
    expect(quota.admits(request.put)).toBe(false);
  });
});

describe('the alarm of another member', () => {
  /** @returns how often the leader has asked within a minute, and whether it has disarmed */
  async function asked(call: FrameReply['call']): Promise<[number, boolean]> {
    const environment = new FakeEnvironment();
    const node = new FakeNode(environment);
    const alarm = { action: Action.ACTIVATE, memberID: 2n, alarm: AlarmType.NOSPACE };
    node.commit({ case: 'alarm', value: create(AlarmRequestSchema, alarm) });
    let questions = 0;
    environment.respond = async () => {
      questions++;
      return { call } as FrameReply;
    };
    const expirer = new KeyExpirer(environment, node.node);
    const rows = new CompactionTask(environment, node.node);
    new Quota(environment, node.node, rows, expirer).promoted();
    await environment.pass(60_000);
    return [questions, node.machine.alarms().length === 0];
  }

  it.each<[string, FrameReply['call'], number, boolean]>([
    ['has room', { response: utf8('room') }, 1, true],
    ['does not run', null, 1, true],
    ['has an earlier release', EtcdError.of('internal'), 1, true],
    ['stays behind', { response: utf8('behind') }, 29, true],
    ['compacts', { response: utf8('compacting') }, 241, false],
    ['is full', EtcdError.of('noSpace'), 1, false],
  ])('that %s', async (_, call, questions, isDisarmed) => {
    expect(await asked(call)).toEqual([questions, isDisarmed]);
  });
});
