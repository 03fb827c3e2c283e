import { expect, it } from 'vitest';
import { KV, Lease } from '../../src/shared/api/gen/rpc_pb.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { deleteRange, ops, range, txn } from '../support/state/single.ts';
import { useSmallSlices } from '../support/state/work.ts';
import { CalmCluster } from './calm_cluster.ts';
import { runSeeds } from './run.ts';
import { callMethod, contextOf } from './runtime.ts';

const KEYS = 400;

/** Three members with the lease 7, whose deletion of all keys will take over ten seconds. */
async function filled() {
  useSmallSlices();
  const calm = new CalmCluster(3, { latencyMs: 1, syncMs: 1, quiesceAfterMs: 0 });
  const context = contextOf(calm.world.plan);
  await calm.run(5_000);
  const leader = must(calm.cluster.leaders[0], 'a leader');
  for (let at = 0; at < KEYS; at += 10) {
    const success = Array.from({ length: 10 }, (_, i) => ops.put(`k${at + i}`));
    callMethod(leader, KV.method.txn, txn({ success }), context, () => {});
    await calm.run(20);
  }
  Object.assign(limits, { slicePauseMsMin: 500 });
  callMethod(leader, Lease.method.leaseGrant, { ID: 7n, TTL: 5n }, context, () => {});
  await calm.run(100);
  return { calm, context, leader };
}

it('a deletion that outlasts all timeouts succeeds, and ends no term and no lease', async () => {
  const { calm, context, leader } = await filled();
  const { soft, machine } = leader.node;
  let deleted: unknown;
  callMethod(leader, KV.method.deleteRange, deleteRange('k', 'l'), context, (outcome) => {
    deleted = outcome.response?.deleted ?? outcome.error;
  });
  await calm.run(100);
  const hasPut = calm.put('later');
  let elapsedMs = 0;
  for (; deleted === undefined; elapsedMs += 500) await calm.run(500);
  await calm.run(1_000);
  expect(elapsedMs).toBeGreaterThan(10_000);
  expect([deleted, hasPut(), machine.leaseCount]).toEqual([BigInt(KEYS), true, 1]);
  expect(leader.node.soft).toEqual(soft);
});

it.each([false, true])(
  'a follower renews leases during it; a member is down: %s',
  async (isDown) => {
    const { calm, context, leader } = await filled();
    const [first, second] = calm.cluster.members.filter(({ current }) => current !== leader);
    const follower = must(first?.current, 'a follower');
    if (isDown) second?.retire();
    callMethod(leader, KV.method.deleteRange, deleteRange('k', 'l'), context, () => {});
    await calm.run(2_000);
    const answers: { ttl?: bigint; count?: bigint | undefined } = {};
    const renew = async () => {
      answers.ttl = await follower.runtime.leaseRenewer.renew(7n);
    };
    follower.serve(
      'renews',
      null,
      () => follower.track(renew()),
      () => {},
    );
    callMethod(follower, KV.method.range, range('other'), context, ({ response }) => {
      answers.count = response?.count;
    });
    await calm.run(1_000);
    expect(follower.node.machine.isTorn).toBe(true);
    // The silent member may have told its clients of the deletion.
    expect(answers).toEqual(isDown ? { ttl: 5n } : { ttl: 5n, count: 0n });
    while (follower.node.machine.isTorn) await calm.run(500);
    expect(answers.count).toBe(0n);
  },
);

it('no follower finishes it long before a slow leader', async () => {
  const { calm, context, leader } = await filled();
  Object.assign(limits, { slicePauseMsMin: 50 });
  const { nextSlice } = leader;
  leader.nextSlice = (callback) => nextSlice.call(leader, callback, 200);
  const machines = calm.cluster.members.map(({ current }) => must(current, 'it runs').node.machine);
  const { revision } = leader.node.machine;
  callMethod(leader, KV.method.deleteRange, deleteRange('k', 'l'), context, () => {});
  while (machines.every((machine) => machine.revision === revision)) await calm.run(50);
  await calm.run(1_000);
  expect(machines.map((machine) => machine.revision - revision)).toEqual([1, 1, 1]);
});

it('an election that waits for unapplied entries does not hold up their slices', async () => {
  const { failure } = await runSeeds({
    first: 700_333,
    count: 1,
    step: 1,
    size: 1,
    profile: 'auth',
  });
  expect(failure?.violation).toBeUndefined();
});

it('a member that catches up pauses between the flushes of cheap entries', async () => {
  const seeds = { first: 710_258, count: 1, step: 1, size: 5, profile: 'locks' } as const;
  expect((await runSeeds(seeds)).failure?.violation).toBeUndefined();
});
