import { nameInUrl } from '../../shared/api/placement/peer_url.ts';
import type { AwakeReason } from '../../shared/metrics/activity.ts';
import type { RunningMember } from './running_member.ts';
import type { Scheduler } from './scheduler.ts';

interface Follower extends RunningMember {
  readonly scheduler: Scheduler;
  readonly v2: { readonly hub: { readonly count: number } } | null;
  readonly isFollowed: boolean;
}

/**
 * The first reason for which a follower keeps its timers; null: it may rest (raft_node/rest.ts).
 * Something that would wait for the next leader needs a follower that notices the loss at once.
 */
export function dutyOf(member: Follower): AwakeReason | null {
  if (member.environment.config.quiesceAfterMs === 0) return 'never_sleeps';
  if (member.watches.isWatched || member.v2?.hub.count || member.quorumCheck.isWaitedFor) {
    return 'watcher';
  }
  if (member.isFollowed) return 'replica';
  if (member.scheduler.hasUrgentTask) return member.machine.leaseCount > 0 ? 'lease' : 'task';
  // The socket of a peer on another server keeps the member billed anyway.
  const { members } = member.membership.directory;
  return members.some(({ url }) => nameInUrl(url) === '') ? 'federation' : null;
}
