import { poolLimits } from '../../../shared/config/reads/replica_pool.ts';
import type { StateReader } from '../state_reader.ts';

/**
 * How long the client of a replica waits after it has lost its connection. A deploy closes all
 * sockets at once, so the more there are, the longer they take to return. The clients of a member
 * may hold leases, so only their watches wait: see session_registry.ts.
 * @param connections those that are open, including this one
 * @returns 0 only at a member
 */
export function reconnectDelayMs(
  { source, environment }: StateReader,
  connections: number,
): number {
  if (source !== 'replica') return 0;
  const spreadMs = Math.min(connections * poolLimits.reconnectMsEach, poolLimits.reconnectMsMax);
  return 1 + Math.floor(environment.prng.next() * spreadMs);
}
