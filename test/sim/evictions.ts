import type { Cluster } from './cluster.ts';
import { chance } from './random.ts';
import type { World } from './world.ts';

/** The platform evicts members that sleep or rest, or replaces them while the old instance runs. */
export function evictSleepers(world: World, cluster: Cluster): void {
  world.afterAbout(world.plan.electionTimeoutMs, () => {
    if (!world.faulty) return;
    for (const member of cluster.members) {
      const { current } = member;
      if (!current?.running) continue;
      const { isQuiescent, isResting } = current.node;
      if (!(isQuiescent || isResting) || chance(world.prng, 0.4)) continue;
      world.coverage.add(isResting ? 'evictionsInARest' : 'evictions');
      if (chance(world.prng, 0.7)) member.crash();
      member.start();
    }
    evictSleepers(world, cluster);
  });
}
