import type { Route, StreamRoute } from '../requests/service.ts';
import type { RunningMember } from '../running_member.ts';
import { authService } from './auth_service.ts';
import { clusterService } from './cluster_service.ts';
import { observeElection } from './concurrency/election_observe.ts';
import { electionService } from './concurrency/election_service.ts';
import { LockQueue } from './concurrency/lock_queue.ts';
import { lockService } from './concurrency/lock_service.ts';
import { kvService } from './kv_service.ts';
import { leaseHold } from './lease_hold.ts';
import { leaseKeepAlive, leaseService } from './lease_service.ts';
import { maintenanceService, snapshotService } from './maintenance_service.ts';
import { rangeStream } from './range_stream.ts';
import { readLeaseService } from './read_lease_service.ts';
import { watchService } from './watch_service.ts';

/** All unary methods by full gRPC name, such as `etcdserverpb.KV/Range`. */
export function routesOf(member: RunningMember): ReadonlyMap<string, Route> {
  const queue = new LockQueue(member);
  return byName([
    ...kvService(member),
    ...leaseService(member, queue.crowds),
    ...lockService(member, queue),
    ...electionService(member, queue),
    ...maintenanceService(member),
    ...clusterService(member),
    ...authService(member),
    readLeaseService(member),
  ]);
}

/** All streaming methods by full gRPC name. */
export function streamRoutesOf(member: RunningMember): ReadonlyMap<string, StreamRoute> {
  return byName([
    rangeStream(member),
    watchService(member),
    leaseKeepAlive(member),
    leaseHold(member),
    observeElection(member),
    snapshotService(member),
  ]);
}

export function byName<R extends Route | StreamRoute>(routes: readonly R[]): Map<string, R> {
  return new Map(routes.map((r) => [`${r.method.parent.typeName}/${r.method.name}`, r]));
}
