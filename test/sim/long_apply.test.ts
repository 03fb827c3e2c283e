import { create } from '@bufbuild/protobuf';
import { expect, onTestFinished, test } from 'vitest';
import { DeleteRangeRequestSchema, KV } from '../../src/shared/api/gen/rpc_pb.ts';
import { longApplyLimits } from '../../src/shared/config/long_apply.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { CalmCluster } from './calm_cluster.ts';
import { callMethod, contextOf } from './runtime.ts';

const KEYS = 4;

test.each([3, 5])('%i members keep their leader while each is busy deleting', async (size) => {
  const calm = new CalmCluster(size, { latencyMs: 1, syncMs: 1, quiesceAfterMs: 0 });
  const { world, cluster } = calm;
  const busyMs = 3 * world.plan.electionTimeoutMs;
  // A few keys stand for very many.
  const usual = { ...longApplyLimits };
  onTestFinished(() => void Object.assign(longApplyLimits, usual));
  Object.assign(longApplyLimits, { keysMin: KEYS, keyMs: (2 * busyMs) / KEYS });
  await calm.run(5_000);
  for (let i = 0; i < KEYS; i++) {
    calm.put(`k${i}`);
    await calm.run(100);
  }
  const leader = must(cluster.leaders[0], 'a leader');
  const { soft } = leader.runtime.node;
  const { revision } = leader.runtime.node.machine;

  const request = create(DeleteRangeRequestSchema, { key: utf8('k'), rangeEnd: utf8('l') });
  callMethod(leader, KV.method.deleteRange, request, contextOf(world.plan), () => {});
  world.longApplyUntilUs = world.nowUs + 1_000 * 5 * busyMs;
  const behind = new Set(cluster.members.map(({ current }) => must(current, 'it runs')));
  while (behind.size > 0) {
    await calm.run(1);
    for (const member of behind) {
      if (member.runtime.node.machine.revision === revision) continue;
      // The followers take longer than the estimate.
      member.pauseUntil(world.nowUs + 1_000 * busyMs * (member === leader ? 1 : 2.25));
      behind.delete(member);
    }
  }
  await calm.run(4 * busyMs);
  expect(leader.runtime.node.soft).toEqual(soft);
});
