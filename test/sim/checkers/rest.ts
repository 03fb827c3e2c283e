import type { Instance } from '../instance.ts';
import { holds } from '../violation.ts';
import type { World } from '../world.ts';

/** P7: a follower has no timer only while nothing at it would wait for the next leader. */
export function checkRest(world: World, instance: Instance): void {
  // The turn that ends a rest may wait for a timer, or for the disk.
  if (!instance.node.isResting || !instance.isIdle || instance.hasDeferredWork) return;
  world.coverage.add('eventsInARest');
  const { node, watches, v2 } = instance.runtime;
  const { raft, pendingProposals, pendingReads } = node.status;
  const waiting = {
    'a watcher': watches.stats.watchers + (v2?.hub.count ?? 0),
    'a lease': node.machine.leaseCount,
    'a replica': node.machine.subscriptions.open.length,
    'an uncommitted entry': raft.lastIndex - raft.commit,
    'a request': pendingProposals + pendingReads,
  };
  for (const [what, count] of Object.entries(waiting)) {
    holds(count === 0, 'P7', () => `${instance.name} rests beside ${what}`);
  }
}
