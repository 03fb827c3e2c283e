import { limits } from '../../src/shared/config.ts';
import { LivenessChecker } from './checkers/liveness.ts';
import { Clients } from './clients.ts';
import { Cluster } from './cluster.ts';
import type { Coverage } from './coverage.ts';
import { evictSleepers } from './evictions.ts';
import { Nemesis } from './nemesis.ts';
import type { Profile } from './plan.ts';
import { withSmallLimits } from './small_limits.ts';
import { Violation } from './violation.ts';
import { AdminWorkload } from './workloads/admin.ts';
import { CounterWorkload } from './workloads/counters.ts';
import { DEADLINE_LIMITS, DeadlineWorkload } from './workloads/deadlines.ts';
import { EdgeWorkload } from './workloads/edge.ts';
import { LeaseWorkload } from './workloads/leases.ts';
import { LockWorkload } from './workloads/locks.ts';
import { OperatorWorkload } from './workloads/operator.ts';
import { RacingClients } from './workloads/races.ts';
import { RESET_LIMITS, RESET_TTL_SECONDS_MAX, ResetWorkload } from './workloads/resets.ts';
import { Scene } from './workloads/scene.ts';
import { V2Workload } from './workloads/v2.ts';
import { WatchWorkload } from './workloads/watches.ts';
import type { Workload } from './workloads/workload.ts';
import { type RunOptions, World } from './world.ts';

/** The result of a run. */
export interface RunReport {
  readonly seed: number;
  readonly size: number;
  readonly profile: Profile;
  /** Null when every invariant held. */
  readonly violation: Violation | null;
  readonly coverage: Coverage;
  readonly events: number;
  readonly traceHash: number;
  readonly simulatedMs: number;
  /** The last events, oldest first. */
  readonly recent: readonly string[];
}

/**
 * Runs a cluster with its clients and its nemesis through both phases. The options determine
 * everything.
 */
export async function simulate(options: RunOptions): Promise<RunReport> {
  const world = new World(options);
  let violation: Violation | null = null;
  await withSmallLimits(world.fork(), async () => {
    if (world.plan.profile === 'resets') Object.assign(limits, RESET_LIMITS);
    if (world.plan.profile === 'deadlines') Object.assign(limits, DEADLINE_LIMITS);
    try {
      await runPhases(world);
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      // The first violation may be the cause of the later exception.
      violation = world.failure ?? error;
    }
  });
  return {
    seed: options.seed,
    size: world.plan.members.length,
    profile: world.plan.profile,
    violation,
    coverage: world.coverage,
    events: world.trace.count,
    traceHash: world.trace.hash,
    simulatedMs: world.nowUs / 1000,
    recent: violation === null ? [] : world.trace.recent(),
  };
}

async function runPhases(world: World): Promise<void> {
  const { plan } = world;
  const cluster = new Cluster(world);
  const { checkers } = cluster;
  const clients = new Clients(world, cluster, checkers.operations);
  const nemesis = new Nemesis(world, cluster, clients);

  for (const member of cluster.members) world.afterAbout(plan.latencyMs, () => member.start());
  const scene = new Scene(world, cluster);
  const workload = workloadOf(scene, cluster, clients);
  clients.start();
  workload?.start();
  // Races fill the small idempotency record, so a third of the runs leave it to the counters.
  if (plan.profile === 'counters' && plan.seed % 3 < 2) {
    new RacingClients(scene, checkers.committed).start();
  }
  nemesis.start();
  if (plan.quiesceAfterMs > 0) evictSleepers(world, cluster);
  await world.run(plan.faultsMs * 1000);
  world.note('nemesis', 'lifts all faults');
  nemesis.lift();
  scene.stop();
  await workload?.finish?.();
  const liveness = new LivenessChecker(world, cluster, clients);
  await liveness.check(workload?.goals ?? []);
}

/** The workload of the run's profile, in addition to the clients of every run. */
function workloadOf(scene: Scene, cluster: Cluster, clients: Clients): Workload | null {
  const { checkers } = cluster;
  switch (scene.world.plan.profile) {
    case 'plain':
    case 'sleep':
      return null;
    case 'membership':
      return new OperatorWorkload(scene, cluster);
    case 'leases':
      return new LeaseWorkload(scene, checkers.operations, checkers.leases);
    case 'resets': {
      const { operations, leases } = checkers;
      const sessions = new LeaseWorkload(scene, operations, leases, RESET_TTL_SECONDS_MAX);
      return new ResetWorkload(scene, cluster, sessions);
    }
    case 'deadlines':
      return new DeadlineWorkload(scene, cluster);
    case 'watches':
      return new WatchWorkload(scene, checkers.watches);
    case 'locks':
      return new LockWorkload(scene, checkers.operations, checkers.locks);
    case 'auth':
      return new AdminWorkload(scene, clients);
    case 'counters':
      return new CounterWorkload(scene);
    case 'edge':
      return new EdgeWorkload(scene, cluster, clients);
    case 'v2':
      return new V2Workload(scene, cluster, clients);
  }
}
