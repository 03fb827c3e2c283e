import type { MemberRpc } from '../../../shared/api/call.ts';
import type { Jurisdiction } from '../../../shared/api/placement/jurisdiction.ts';
import type { HostLocation } from '../../../shared/api/placement/location.ts';
import { type Origin, placeOf } from '../../../shared/api/placement/origin.ts';
import { replicaLocations, replicaName } from '../../../shared/api/placement/replicas.ts';
import { type Place, roundTripMs } from '../../../shared/api/placement/round_trips.ts';
import { askPool, replicaStub, wipeReplicas } from '../../../shared/api/replica_pool.ts';
import { poolLimits } from '../../../shared/config/reads/replica_pool.ts';
import { within } from '../../../shared/lib/timers.ts';
import type { ListedReplica } from '../../../shared/metrics/deployment_replicas.ts';
import type { MemberUsage, ReplicaUsage } from '../../../shared/metrics/usage.ts';
import type { MemberNamespace, Settings } from '../options/gateway_config.ts';
import { NearReplicas } from './near_replicas.ts';

/** Where the members of the cluster are, as far as the gateway knows. */
interface Home {
  readonly jurisdiction: Jurisdiction | null;
  readonly hosts: readonly HostLocation[];
}

/** The replicas of a cluster in all locations. */
export class ClusterReplicas {
  readonly #namespace: MemberNamespace;
  readonly #settings: Settings;
  readonly #home: Home;
  readonly #pools = new Map<HostLocation, NearReplicas>();

  constructor(namespace: MemberNamespace, settings: Settings, home: Home) {
    this.#namespace = namespace;
    this.#settings = settings;
    this.#home = home;
  }

  /** The replicas in the nearest allowed location; null if there is none, or a member is nearer. */
  near(origin: Origin | undefined): NearReplicas | null {
    const allowed = this.#locations;
    if (allowed.length === 0) return null;
    const from = placeOf(origin, this.#settings.workerLocation);
    const location = nearest(from, allowed, this.#home.hosts);
    if (location === null) return null;
    const pool =
      this.#pools.get(location) ?? new NearReplicas((number) => this.#stub(location, number));
    this.#pools.set(location, pool);
    return pool;
  }

  /**
   * Asks only in the locations from which replicas have followed a member, so that it creates none.
   * It starts none either.
   */
  async list(members: readonly (Pick<MemberUsage, 'replicas'> | null)[]): Promise<ListedReplica[]> {
    const used = new Set(members.flatMap((member) => member?.replicas ?? []));
    const lists = [...used].sort().map(async (location) => {
      const asked = askPool(this.#stub(location, 0), { kind: 'report' }).catch(() => null);
      const reports = await within(2 * poolLimits.replyMs, asked);
      const known = reports === 'late' || reports === null ? [{ number: 0, usage: null }] : reports;
      return known.map(({ number, usage }) => ({
        name: replicaName(location, number),
        location,
        usage: usage === null ? null : (JSON.parse(usage) as ReplicaUsage),
      }));
    });
    return (await Promise.all(lists)).flat();
  }

  /** @throws Error */
  wipe(): Promise<void> {
    return wipeReplicas(this.#locations, (location) => this.#stub(location, 0));
  }

  get #locations(): readonly HostLocation[] {
    return replicaLocations(this.#settings.replicas, this.#home.jurisdiction);
  }

  #stub(location: HostLocation, number: number): MemberRpc {
    const place = { cluster: this.#settings.cluster, location, number };
    return replicaStub(this.#namespace, place, this.#home.jurisdiction);
  }
}

function nearest(
  origin: Place | null,
  allowed: readonly HostLocation[],
  hosts: readonly HostLocation[],
): HostLocation | null {
  // A request of unknown origin counts as one from beside the members.
  const from = origin ?? hosts[0];
  if (from === undefined) return allowed[0] ?? null;
  const times = allowed.map((to) => roundTripMs(from, to, {}));
  const leastMs = Math.min(...times);
  if (hosts.some((to) => roundTripMs(from, to, {}) < leastMs)) return null;
  return allowed[times.indexOf(leastMs)] ?? null;
}
