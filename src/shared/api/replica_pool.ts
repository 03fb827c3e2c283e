import { type Jurisdiction, objectsIn } from './placement/jurisdiction.ts';
import type { HostLocation } from './placement/location.ts';
import { type ReplicaPlace, replicaObject } from './placement/replicas.ts';

/**
 * The interface of a pool: the replicas of one cluster in one location. Its first replica decides
 * how many there are, and knows all that may have data.
 */

/** What a replica tells the gateway with each response. */
export interface PoolHint {
  /** The replicas below this number take requests. */
  readonly count: number;
  /** The one with the most room for sockets; null if all are full. */
  readonly spare: number | null;
}

export interface ReplicaLoad {
  readonly callsPerSecond: number;
  /** WebSockets, and streams over HTTP. */
  readonly sockets: number;
  readonly hasData: boolean;
}

/** What /metrics shows of a replica. */
export interface ReplicaReport {
  readonly number: number;
  /** A ReplicaUsage of metrics/usage.ts in JSON; null if the replica does not respond. */
  readonly usage: string | null;
}

export type PoolRequest =
  /** To the first replica, from another one that has a request to serve. */
  | { readonly kind: 'hint'; readonly from: number; readonly strain: Strain }
  /** From the first replica. */
  | { readonly kind: 'load' }
  /** The first replica passes these two on to the others. Neither starts a replica. */
  | { readonly kind: 'report' }
  | { readonly kind: 'wipe' }
  /** From a replica to its own name in a jurisdiction. The reply is a random id of the instance. */
  | { readonly kind: 'identify' };

/** `busy`: a replica has too many calls. `full`: it has no room for a socket. */
export type Strain = 'none' | 'busy' | 'full';

export interface PoolReplies {
  readonly hint: PoolHint;
  readonly load: ReplicaLoad;
  readonly report: readonly ReplicaReport[];
  readonly wipe: null;
  readonly identify: string;
}

export type PoolReply = PoolReplies[PoolRequest['kind']];

export interface PoolRpc {
  /** It throws if another replica that it needs does not respond. */
  pool(request: PoolRequest): Promise<PoolReply>;
}

/** Calls a replica, and gives the reply the type that belongs to the request. */
export async function askPool<R extends PoolRequest>(replica: PoolRpc, request: R) {
  return (await replica.pool(request)) as PoolReplies[R['kind']];
}

interface Namespace<Stub> {
  getByName(name: string, options: { readonly locationHint: HostLocation }): Stub;
  jurisdiction?(jurisdiction: Jurisdiction): this;
}

/** Every call names the location, because the first one decides where the object is. */
export function replicaStub<Stub>(
  namespace: Namespace<Stub>,
  place: ReplicaPlace,
  jurisdiction: Jurisdiction | null,
): Stub {
  const options = { locationHint: place.location, retry: { maxRetries: 0 } };
  return objectsIn(namespace, jurisdiction).getByName(replicaObject(place), options);
}

/**
 * Deletes the data of all replicas in these locations, and closes their sockets. The members must
 * have stopped, or the next request loads the same data again.
 * @throws Error if a replica does not confirm it
 */
export async function wipeReplicas(
  locations: readonly HostLocation[],
  firstIn: (location: HostLocation) => PoolRpc,
): Promise<void> {
  const wipe = (location: HostLocation) => askPool(firstIn(location), { kind: 'wipe' });
  await Promise.all(
    locations.map(async (location) => {
      try {
        await wipe(location).catch(() => wipe(location));
      } catch (error) {
        const way = `try again, or remove ${location} from EDGETCD_REPLICAS`;
        throw new Error(`the replicas in ${location} keep the old data: ${way}`, { cause: error });
      }
    }),
  );
}
