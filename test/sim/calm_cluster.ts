import type { MessageInitShape } from '@bufbuild/protobuf';
import type { MemberConfig } from '../../src/server/settings/member_config.ts';
import { KV, type PutRequestSchema } from '../../src/shared/api/gen/rpc_pb.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { Cluster } from './cluster.ts';
import type { Plan } from './plan.ts';
import { callMethod, contextOf } from './runtime.ts';
import { World } from './world.ts';

const STEP_US_MAX = 6_000_000;

/**
 * A cluster of complete members with every timer-driven feature enabled, on a network without
 * faults.
 */
export class CalmCluster {
  readonly world: World;
  readonly cluster: Cluster;

  constructor(size: number, plan: Partial<Plan>, config: Partial<MemberConfig> = {}) {
    this.world = new World({ seed: 1, size, profile: 'leases', print: null });
    Object.assign(this.world.plan, { lossProbability: 0, strayProbability: 0, ...plan });
    this.world.faulty = false;
    this.cluster = new Cluster(this.world);
    for (const member of this.cluster.members) {
      Object.assign(member.config, config);
      member.start();
    }
  }

  /** The run awaits no outcome: work that a timer started continues between the steps. */
  async run(ms: number): Promise<void> {
    const untilUs = this.world.nowUs + ms * 1000;
    while (this.world.nowUs < untilUs) {
      await this.world.run(Math.min(untilUs, this.world.nowUs + STEP_US_MAX));
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  /** Sends a put to the leader. @returns a function that reports whether the put has succeeded */
  put(key: string): () => boolean {
    const leader = must(this.cluster.leaders[0], 'a leader');
    let succeeded = false;
    const request: MessageInitShape<typeof PutRequestSchema> = {
      key: utf8(key),
      value: utf8(key),
    };
    callMethod(leader, KV.method.put, request, contextOf(this.world.plan), ({ error }) => {
      succeeded = error === null;
    });
    return () => succeeded;
  }
}
