import type { DescMessage, DescMethod, MessageInitShape, MessageShape } from '@bufbuild/protobuf';
import { create } from '@bufbuild/protobuf';
import type { EtcdServer } from '../../src/server/member/etcd_server.ts';
import type { ClusterIdentity } from '../../src/server/member/identity.ts';
import type { MemberId } from '../../src/server/raft/message.ts';
import { type MemberConfig, memberConfig } from '../../src/server/settings/member_config.ts';
import type { CallContext } from '../../src/shared/api/call.ts';
import { EtcdError } from '../../src/shared/api/errors/error.ts';
import { limits } from '../../src/shared/config.ts';
import { must } from '../../src/shared/lib/assert.ts';
import type { Instance } from './instance.ts';
import type { Plan } from './plan.ts';

export const CLUSTER_ID = 'c'.repeat(16);

/** Room for only some of the keys, so that the others are read from the store. */
export const VERSION_INDEX_BYTES = 400;

/** The configuration of a member or a replica: etcd's defaults, and the values of the plan. */
export function configOf(plan: Plan, objectName: string): MemberConfig {
  const config = memberConfig(objectName, {
    ETCD_INITIAL_CLUSTER: plan.members.map((member) => `${member.id}=do://${member.id}`).join(','),
    ALLOW_NONE_AUTHENTICATION: 'yes',
    EDGETCD_FEATURE_DELAY: '0',
    // Without one, the sleep of a lone member is a lasting one.
    ETCD_AUTO_COMPACTION_RETENTION: plan.members.length === 1 && plan.seed % 2 === 0 ? '0' : '1h',
    ...(plan.edge && { EDGETCD_REPLICAS: 'all' }),
  });
  // Room for about 30 keys, or for all of a run.
  const idempotencyBytesMax = plan.seed % 5 < 3 ? 1_200 : 100_000;
  return {
    ...config,
    // Of the limits that small_limits.ts may have changed.
    memory: { ...limits, versionIndexBytesMax: VERSION_INDEX_BYTES, idempotencyBytesMax },
    heartbeatIntervalMs: plan.heartbeatIntervalMs,
    electionTimeoutMs: plan.electionTimeoutMs,
    quiesceAfterMs: plan.quiesceAfterMs,
    // The first election is a contest here, as later ones are.
    campaignsFirst: false,
    // A late member leaves the cluster at level 0 for a while, as an upgrade does.
    founderWaitMs: 0,
    snapshotCount: plan.snapshotCount,
    snapshotCatchUpEntries: plan.snapshotCatchUpEntries,
    watchProgressNotifyIntervalMs: plan.electionTimeoutMs * 3,
  };
}

/** Short ids that are easy to read, instead of digests of URLs. */
export function identityOf(plan: Plan, memberId: MemberId): ClusterIdentity {
  const members = plan.members.map(({ id }) => ({ id, name: id, url: `do://${id}` }));
  return { clusterId: CLUSTER_ID, memberId, members };
}

/** An anonymous client with a long timeout. */
export function contextOf(plan: Plan): CallContext {
  return { token: null, timeoutMs: plan.requestTimeoutMs, requireLeader: false };
}

/**
 * Calls a method at an instance, as its gateway would. `done` gets the outcome, unless the instance
 * ends before.
 */
export function callMethod<I extends DescMessage, O extends DescMessage>(
  instance: Instance,
  method: DescMethod & { readonly input: I; readonly output: O },
  request: MessageInitShape<I>,
  context: CallContext,
  done: (outcome: Outcome<MessageShape<O>>) => void,
  signal?: AbortSignal,
): void {
  const serve = async (runtime: EtcdServer) => {
    const route = runtime.routes.get(`${method.parent.typeName}/${method.name}`);
    const { serve: run } = must(route, `${method.name} is not served`);
    try {
      const response = await run(create(method.input, request) as never, context, signal);
      done({ response: response as MessageShape<O>, error: null });
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      done({ response: null, error });
    }
  };
  const run = () => instance.track(serve(instance.runtime));
  const refuse = () => done({ response: null, error: EtcdError.of('stopped') });
  instance.serve('serves', method.name, run, refuse);
}

export type Outcome<T> =
  | { readonly response: T; readonly error: null }
  | { readonly response: null; readonly error: EtcdError };
