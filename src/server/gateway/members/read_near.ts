import { type BatchedCall, type CallReply, discardContent } from '../../../shared/api/call.ts';
import { takesFreshness } from '../../../shared/api/methods.ts';
import type { Cluster } from './cluster_members.ts';
import type { RoutingHints } from './member_call.ts';

/**
 * Sends a read that a copy may answer to a near replica, and to the members if none serves it.
 * @param atMembers gets what is left of the deadline
 */
export async function readNear(
  cluster: Cluster,
  { endpoint, origin, traits }: RoutingHints,
  call: BatchedCall,
  atMembers: (call: BatchedCall) => Promise<CallReply>,
): Promise<CallReply> {
  const [path, body, context] = call;
  const { freshness, requireLeader, timeoutMs } = context;
  const needsMember = endpoint !== null || requireLeader || freshness?.maxStalenessMs === 0;
  const isRead = takesFreshness(path) && !traits?.writes;
  const replicas = isRead && !needsMember ? cluster.replicas.near(origin) : null;
  if (replicas === null) return atMembers(call);
  const startMs = Date.now();
  const reply = await replicas.call('read', (to) => to.call(...call), timeoutMs, discardContent);
  if (reply !== null) return reply;
  if (timeoutMs === null) return atMembers(call);
  return atMembers([path, body, { ...context, timeoutMs: timeoutMs - (Date.now() - startMs) }]);
}
