import type { CallContext } from '../../../src/shared/api/call.ts';
import type { Prng } from '../../../src/shared/lib/prng.ts';
import type { Cluster } from '../cluster.ts';
import type { Instance } from '../instance.ts';
import { chance, exponential, pick } from '../random.ts';
import { contextOf } from '../runtime.ts';
import type { World } from '../world.ts';

/** The environment of a workload's clients: members, time and randomness. */
export class Scene {
  readonly world: World;
  readonly prng: Prng;
  readonly #cluster: Cluster;
  #stopped = false;

  constructor(world: World, cluster: Cluster) {
    this.world = world;
    this.prng = world.fork();
    this.#cluster = cluster;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** Clients start nothing new. */
  stop(): void {
    this.#stopped = true;
  }

  get context(): CallContext {
    return contextOf(this.world.plan);
  }

  /**
   * A running member, with a preference for members that consider themselves leader, rightly or
   * not.
   */
  choose(): Instance | null {
    const { members } = this.#cluster;
    const leaders = chance(this.prng, 0.3) ? this.#cluster.leaders : [];
    return leaders.length > 0 ? pick(this.prng, leaders) : pick(this.prng, members).current;
  }

  /** Runs after about this time, unless the workload has been stopped. */
  later(meanMs: number, run: () => void): void {
    this.world.afterLull(exponential(this.prng, meanMs), () => {
      if (!this.#stopped) run();
    });
  }

  /** Continues with the response, or calls `lost` if none arrives in time. */
  unlessLost(begin: (answered: (then: () => void) => void) => void, lost: () => void): void {
    let over = false;
    const end = (then: () => void) => {
      if (over) return;
      over = true;
      then();
    };
    this.world.after(this.world.plan.requestTimeoutMs * 2, () => end(lost));
    begin(end);
  }
}
