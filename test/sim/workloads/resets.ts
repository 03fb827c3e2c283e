import { intBetween } from '../../../src/shared/lib/prng.ts';
import type { LeaseChecker } from '../checkers/leases.ts';
import type { Cluster } from '../cluster.ts';
import { chance } from '../random.ts';
import type { Scene } from './scene.ts';
import type { Goal, Workload } from './workload.ts';

/** The times of checkpoints, scaled to TTLs of seconds. */
export const RESET_LIMITS = {
  shortLeaseMs: 2_000,
  longLeaseMs: 3_000,
  leaseCheckpointSlackMs: 1_500,
  leaseClockSkewMs: 100,
  electionSeriesMs: 5_000,
  leaseGraceMs: 500,
};
export const RESET_TTL_SECONDS_MAX = 5;

/** Two more short TTLs, the grace, and a few elections with the restarts before them. */
const LATE_MS_MAX = 10_000;
const POLL_MS = 100;

/** Clients with leases, whose leader is reset before most of their TTLs are over. */
export class ResetWorkload implements Workload {
  readonly #scene: Scene;
  readonly #cluster: Cluster;
  readonly #sessions: Workload;
  readonly #leases: LeaseChecker;

  constructor(scene: Scene, cluster: Cluster, sessions: Workload) {
    this.#scene = scene;
    this.#cluster = cluster;
    this.#sessions = sessions;
    this.#leases = cluster.checkers.leases;
  }

  get goals(): readonly Goal[] {
    return this.#sessions.goals;
  }

  start(): void {
    this.#sessions.start();
    this.#next();
  }

  /** Each leader has the time for one check of its leases. */
  #next(): void {
    const { world, prng } = this.#scene;
    const hasLeader = this.#cluster.leaders.length > 0;
    world.after(hasLeader ? intBetween(prng, 900, 1_500) : POLL_MS, () => {
      if (this.#scene.stopped) return;
      if (hasLeader) {
        this.#leases.checkLateness(LATE_MS_MAX);
        const isAll = chance(prng, 0.5);
        for (const member of this.#cluster.members) {
          if (isAll || member.current?.node.soft.role === 'leader') member.crash();
        }
      }
      this.#next();
    });
  }
}
