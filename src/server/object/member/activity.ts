import type { Activity, AwakeReason } from '../../../shared/metrics/activity.ts';
import type { EtcdServer } from '../../member/etcd_server.ts';
import { dutyOf } from '../../member/follower_duty.ts';
import type { StreamEndpoint } from '../../member/streams/stream_endpoint.ts';

/** A request counts as recent for this long, also where the cluster sleeps earlier or never. */
const RECENT_MS_MIN = 5_000;

/**
 * What keeps the member awake now: see docs/operation/metrics.md. A member knows the requests that
 * it served itself; those of others arrive as messages of the leader.
 * @param isActive the object is billed even if it rests, as for its own socket to the leader
 */
export function activityOf(
  server: EtcdServer,
  { lastingCount }: Pick<StreamEndpoint, 'lastingCount'>,
  isActive = false,
): Activity {
  const { node, requests, environment } = server;
  const hasTimers = !node.isQuiescent && (!node.isResting || isActive);
  const reasons: Partial<Record<AwakeReason, number>> = {};
  if (lastingCount > 0) reasons.stream = lastingCount;
  if (hasTimers) {
    const { quiesceAfterMs } = environment.config;
    const sinceMs = environment.nowMs() - Math.max(quiesceAfterMs, RECENT_MS_MIN);
    for (const kind of ['write', 'read', 'keepalive', 'login'] as const) {
      if (requests.lastMs[kind] >= sinceMs) reasons[kind] = 1;
    }
    const behind = membersBehind(node);
    if (behind > 0) reasons.member_behind = behind;
    if (quiesceAfterMs === 0) reasons.never_sleeps = 1;
    const duty = node.soft.role === 'follower' ? dutyOf(server) : null;
    if (duty !== null) reasons[duty] = 1;
  }
  return { isAwake: hasTimers || lastingCount > 0, reasons };
}

/** The members that a leader must bring up to date before the cluster can sleep. */
function membersBehind({ status }: Pick<EtcdServer['node'], 'status'>): number {
  const { id, role, lastIndex, progress } = status.raft;
  if (role !== 'leader') return 0;
  const peers = [...progress].filter(([peer]) => peer !== id);
  // A peer that replicates is at most a message behind.
  return peers.filter(([, { match, state }]) => match < lastIndex && state !== 'replicate').length;
}
