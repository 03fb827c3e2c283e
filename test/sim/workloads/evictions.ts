import type { Cluster } from '../cluster.ts';
import { chance } from '../random.ts';
import type { Scene } from './scene.ts';
import type { Workload } from './workload.ts';

/** The platform evicts members that sleep, or replaces them while the old instance still runs. */
export class EvictionWorkload implements Workload {
  readonly goals = [];
  readonly #scene: Scene;
  readonly #cluster: Cluster;

  constructor(scene: Scene, cluster: Cluster) {
    this.#scene = scene;
    this.#cluster = cluster;
  }

  start(): void {
    const { world, prng } = this.#scene;
    this.#scene.later(world.plan.electionTimeoutMs, () => {
      for (const member of this.#cluster.members) {
        const { current } = member;
        if (!current?.running || !current.node.isQuiescent || chance(prng, 0.4)) continue;
        world.coverage.add('evictions');
        if (chance(prng, 0.7)) member.crash();
        member.start();
      }
      this.start();
    });
  }
}
