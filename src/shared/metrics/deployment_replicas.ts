import { Registry } from './registry.ts';
import { dollarsOf, type ReplicaUsage } from './usage.ts';

/** A replica that has data, or the first one of a location that does not respond. */
export interface ListedReplica {
  /** Such as `replicas/oc/0`. */
  readonly name: string;
  readonly location: string;
  /** Null if it does not respond. */
  readonly usage: ReplicaUsage | null;
}

type Figure = readonly [name: string, help: string, of: (usage: ReplicaUsage) => number | null];

const FIGURES: readonly Figure[] = [
  [
    'awake',
    '1 while the replica is awake: the platform bills its time.',
    ({ isAwake }) => Number(isAwake),
  ],
  [
    'age_seconds',
    'The replica has every write that finished earlier than this. Absent if it has no proof of ' +
      'that, as after sleep: its next read then waits for one.',
    ({ ageMs }) => (ageMs === null ? null : ageMs / 1000),
  ],
  ['revision', 'The revision of the replica, while it is in memory.', ({ revision }) => revision],
  ['sockets', 'The WebSockets and streams of clients at the replica.', ({ sockets }) => sockets],
  [
    'month_cost_dollars',
    'The cost of the replica in this month (UTC) so far, at list prices.',
    ({ month }) => dollarsOf(month),
  ],
  [
    'projected_month_cost_dollars',
    'The cost of the replica in a month like the last hour, at list prices.',
    ({ projection }) => dollarsOf(projection),
  ],
];

/** The replicas of a cluster, in the format of /metrics. */
export function renderReplicas(replicas: readonly ListedReplica[]): string {
  if (replicas.length === 0) return '';
  const registry = new Registry();
  const labels = ['replica', 'location'];
  const up = registry.gauges('edgetcd_replica_up', '1 if the replica has responded.', labels);
  for (const { name, location, usage } of replicas) up.with(name, location).set(usage ? 1 : 0);
  for (const [figure, help, of] of FIGURES) {
    const gauges = registry.gauges(`edgetcd_replica_${figure}`, help, labels);
    for (const { name, location, usage } of replicas) {
      const value = usage && of(usage);
      if (value !== null) gauges.with(name, location).set(value);
    }
  }
  return registry.render();
}
