import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { DowngradeInfoSetSchema, MemberAddSchema } from '../../src/shared/api/gen/command_pb.ts';
import { Lease } from '../../src/shared/api/gen/rpc_pb.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { CalmCluster } from './calm_cluster.ts';
import { runSeeds } from './run.ts';
import { callMethod, contextOf } from './runtime.ts';

/** What the log of a lone member implies. The simulator's disk checks each load against P2. */

const FALL_ASLEEP_MS = 3_000;
const TTL_MS = 15_000;

class Lone extends CalmCluster {
  readonly member = must(this.cluster.members[0], 'a member');

  /** It has slept, and several instances have each written a key. */
  static async evicted(): Promise<Lone> {
    const lone = new Lone(1, { quiesceAfterMs: 1_000 }, { autoCompaction: null });
    await lone.run(10_000);
    for (const key of 'xyz') await lone.coldWake(() => lone.put(key));
    return lone;
  }

  get instance() {
    return must(this.member.current, 'an instance');
  }

  async restart(): Promise<void> {
    this.member.crash();
    await this.world.run(Infinity, () => this.member.current !== null);
  }

  /** Does the work at a new instance, once that leads. */
  async coldWake(work: () => void, ms = FALL_ASLEEP_MS): Promise<void> {
    await this.restart();
    this.instance.step('wakes', null, () => this.instance.node.wake());
    const { node } = this.instance;
    await this.world.run(
      Infinity,
      () => node.machine.appliedTerm === node.soft.term && node.soft.role === 'leader',
    );
    work();
    await this.run(ms);
  }
}

it('a lone member writes its term, vote, epoch and sleep only to its log', async () => {
  const lone = await Lone.evicted();
  const { durable } = lone.member;
  const [rows, { epoch, hardState }] = [new Map(durable.rows), durable.load()];
  await lone.coldWake(() => lone.put('b'));
  expect(durable.rows).toEqual(rows);
  expect(durable.load()).toMatchObject({
    epoch: epoch + 1,
    hardState: { term: hardState.term + 1, vote: lone.member.id },
    sleep: { index: durable.lastIndex },
  });
});

it('an epoch that has led no term is not lost in the count', async () => {
  const lone = await Lone.evicted();
  const { durable } = lone.member;
  const epoch = durable.epoch + 1;
  durable.apply({ type: 'epoch', epoch });
  await lone.coldWake(() => lone.put('b'));
  expect(durable.load().epoch).toBe(epoch + 1);
});

it('a lease ends that no instance has applied before a crash', async () => {
  const lone = await Lone.evicted();
  const { durable } = lone.member;
  await lone.coldWake(() => {
    const request = { TTL: BigInt(TTL_MS / 1000) };
    callMethod(
      lone.instance,
      Lease.method.leaseGrant,
      request,
      contextOf(lone.world.plan),
      () => {},
    );
  }, 0);
  const { commit } = lone.instance.node.status.raft;
  await lone.world.run(Infinity, () => durable.lastIndex > commit);
  expect(lone.instance.node.machine.leaseCount).toBe(0);
  await lone.restart();
  await lone.run(FALL_ASLEEP_MS);
  expect(lone.instance.node.machine.leaseCount).toBe(1);
  await lone.run(TTL_MS);
  expect(lone.instance.node.machine.leaseCount).toBe(0);
});

it('the entries behind a second member are not committed by the sleep of the first', async () => {
  const lone = await Lone.evicted();
  const value = create(MemberAddSchema, { memberId: 2n, peerUrls: ['do://absent'] });
  await lone.coldWake(() => {
    const { node } = lone.instance;
    lone.instance.step('adds', null, () =>
      node.proposeConfChange({ case: 'memberAdd', value }, TTL_MS, () => {}),
    );
  }, 0);
  const { durable } = lone.member;
  await lone.world.run(Infinity, () => lone.instance.node.status.raft.confState.voters.length > 1);
  const added = durable.lastIndex;
  lone.put('b');
  await lone.world.run(Infinity, () => durable.lastIndex > added);
  expect(durable.load()).toMatchObject({ commit: added, sleep: null });
});

it('a downgrade writes the rows that earlier releases read', async () => {
  const lone = await Lone.evicted();
  const value = create(DowngradeInfoSetSchema, { enabled: true, targetVersion: '3.4.0' });
  await lone.coldWake(() => {
    const { node } = lone.instance;
    lone.instance.step('downgrades', null, () =>
      node.propose({ case: 'downgradeInfoSet', value }, TTL_MS, () => {}),
    );
  });
  const { durable } = lone.member;
  for (const key of 'bc') {
    const { hardState, epoch, rows, lastIndex } = durable;
    expect([rows.get('hardState'), rows.get('epoch')]).toEqual([JSON.stringify(hardState), epoch]);
    expect(JSON.parse(`${rows.get('leader')}`).sleep).toEqual({
      index: lastIndex,
      untilMs: null,
      settings: expect.any(Number),
    });
    await lone.coldWake(() => lone.put(key));
  }
});

it('a lone member that never sleeps compacts its log after a task has flushed', async () => {
  const range = { first: 701_738, count: 1, step: 1, size: 1, profile: 'leases' } as const;
  expect((await runSeeds(range)).failure).toBeNull();
});

it('the last member sends nothing to its removed leader before its epoch is durable', async () => {
  const range = { first: 830_886, count: 1, step: 1, size: 3, profile: 'membership' } as const;
  expect((await runSeeds(range)).failure).toBeNull();
});
