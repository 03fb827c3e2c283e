import type { PoolHint, ReplicaLoad } from '../../shared/api/replica_pool.ts';
import { poolLimits } from '../../shared/config/reads/replica_pool.ts';

/** What the first replica of a location stores about the others. */
export interface PoolSize {
  /** The replicas below this number take requests. */
  readonly count: number;
  /** The replicas below this number may have data. A wipe must reach them all. */
  readonly extent: number;
  /** Since when fewer replicas would do, by the wall clock; null: they would not. */
  readonly lowSinceMs: number | null;
}

export const ALONE: PoolSize = { count: 1, extent: 1, lowSinceMs: null };

export interface Capacity {
  readonly countMax: number;
  readonly socketsMax: number;
}

/** The load of each replica below the extent, by its number; null if it has not responded. */
export type Census = readonly (ReplicaLoad | null)[];

/** The number rises at once, and falls only after the load has been low for a while. */
export function resize(size: PoolSize, census: Census, capacity: Capacity, nowMs: number) {
  const needed = neededAt(1, census, capacity);
  const ample = neededAt(poolLimits.shrinkShare, census, capacity);
  let count = Math.min(Math.max(size.count, needed), capacity.countMax);
  let lowSinceMs = ample < count ? Math.min(size.lowSinceMs ?? nowMs, nowMs) : null;
  if (lowSinceMs !== null && nowMs - lowSinceMs >= poolLimits.shrinkMs) {
    count = ample;
    lowSinceMs = null;
  }
  // A replica that has taken requests until now may be about to store its first rows.
  const kept = census.findLastIndex((load) => load?.hasData !== false) + 1;
  return { count, extent: Math.max(count, Math.min(size.count, size.extent), kept), lowSinceMs };
}

/** How many replicas keep the load of each below this share of its limits. */
function neededAt(share: number, census: Census, { socketsMax }: Capacity): number {
  let calls = 0;
  let sockets = 0;
  for (const load of census) {
    calls += load?.callsPerSecond ?? 0;
    sockets += load?.sockets ?? 0;
  }
  return Math.floor(Math.max(calls / poolLimits.callsPerSecond, sockets / socketsMax) / share) + 1;
}

export function hintOf({ count }: PoolSize, census: Census, { socketsMax }: Capacity): PoolHint {
  // A replica beyond the census is new.
  const socketsAt = (n: number) => (census[n] === null ? socketsMax : (census[n]?.sockets ?? 0));
  const sockets = Array.from({ length: count }, (_, number) => socketsAt(number));
  const fewest = Math.min(...sockets);
  return { count, spare: fewest < socketsMax ? sockets.indexOf(fewest) : null };
}
