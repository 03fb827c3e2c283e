import type { ClusterDefinition } from '../../../shared/api/clusters/definition.ts';
import { roleOf } from '../../../shared/api/clusters/objects.ts';
import { bucketIn, type Jurisdiction } from '../../../shared/api/placement/jurisdiction.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import type { MemberEnv } from '../../settings/member_config.ts';

/**
 * The variables of the deployment that apply to its named clusters. The root of such a cluster may
 * be a stranger, so no secret is among them: a token that it signed with the key in ETCD_AUTH_TOKEN
 * would also be valid in all other clusters. Nor is any variable that keeps a cluster awake.
 */
const SHARED: readonly (keyof MemberEnv)[] = [
  'EDGETCD_BACKUP_INTERVAL',
  'EDGETCD_BACKUP_RETENTION',
  'EDGETCD_FEATURE_DELAY',
  'EDGETCD_GUEST_LEASE_PERCENT',
  'EDGETCD_JURISDICTION',
  'EDGETCD_MIN_FEATURE_LEVEL',
  'EDGETCD_RECLAIM_SPACE',
  'EDGETCD_REPLICAS',
  'EDGETCD_REPLICAS_MAX',
  'EDGETCD_SELF_HOSTED',
  'ETCD_AUTH_TOKEN_TTL',
  'ETCD_AUTO_COMPACTION_MODE',
  'ETCD_AUTO_COMPACTION_RETENTION',
  'ETCD_CORRUPT_CHECK_TIME',
  'ETCD_ELECTION_TIMEOUT',
  'ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME',
  'ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES',
  'ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION',
  'ETCD_EXPERIMENTAL_WARNING_UNARY_REQUEST_DURATION',
  'ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL',
  'ETCD_HEARTBEAT_INTERVAL',
  'ETCD_LOG_LEVEL',
  'ETCD_MAX_CONCURRENT_STREAMS',
  'ETCD_MAX_REQUEST_BYTES',
  'ETCD_MAX_TXN_OPS',
  'ETCD_METRICS',
  'ETCD_QUOTA_BACKEND_BYTES',
  'ETCD_SNAPSHOT_CATCHUP_ENTRIES',
  'ETCD_SNAPSHOT_COUNT',
  'ETCD_STRICT_RECONFIG_CHECK',
  'ETCD_WARNING_APPLY_DURATION',
  'ETCD_WARNING_UNARY_REQUEST_DURATION',
  'ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL',
];

/** The jurisdiction of the deployment's own cluster and of the directory. */
export function jurisdictionOf({ EDGETCD_JURISDICTION }: MemberBindings): Jurisdiction | null {
  return (EDGETCD_JURISDICTION || null) as Jurisdiction | null;
}

function sharedBindings(
  bindings: MemberBindings,
  jurisdiction: Jurisdiction | null,
): MemberBindings {
  const BACKUPS = bucketIn(bindings, jurisdiction, jurisdictionOf(bindings));
  const variables = Object.fromEntries(SHARED.map((name) => [name, bindings[name]]));
  return { ...variables, MEMBER: bindings.MEMBER, ...(BACKUPS && { BACKUPS }) };
}

/** The variables for a member of a named cluster. */
export function clusterVariables(
  bindings: MemberBindings,
  definition: ClusterDefinition,
): MemberBindings {
  const { name, createdMs, members, jurisdiction, limits } = definition;
  const hints = members.flatMap(({ name: member, location }) =>
    location === null ? [] : [`${member}=${location}`],
  );
  const quota = limits.bytes === undefined ? {} : { ETCD_QUOTA_BACKEND_BYTES: `${limits.bytes}` };
  return {
    ...sharedBindings(bindings, jurisdiction),
    ...quota,
    ETCD_INITIAL_CLUSTER: members.map((member) => `${member.name}=do://${member.name}`).join(','),
    // The ids derive from it, so a cluster that replaces a deleted one has others.
    ETCD_INITIAL_CLUSTER_TOKEN: `${name}/${createdMs}`,
    ETCD_LOCATION_HINTS: hints.join(','),
    EDGETCD_JURISDICTION: jurisdiction ?? '',
    // The gateway has checked who may use the cluster.
    ALLOW_NONE_AUTHENTICATION: 'yes',
    definition,
  };
}

/** The variables of an object that belongs to no named cluster. */
export function ownVariables(name: string, bindings: MemberBindings): MemberBindings {
  return roleOf(name).kind === 'directory' ? directoryVariables(bindings) : bindings;
}

/** The variables of the directory: a cluster of one member, which only the deployment can reach. */
export function directoryVariables(bindings: MemberBindings): MemberBindings {
  return {
    ...sharedBindings(bindings, null),
    ETCD_INITIAL_CLUSTER: 'directory=do://directory',
    ETCD_INITIAL_CLUSTER_TOKEN: 'directory',
    // A full directory could not even record a deletion.
    ETCD_QUOTA_BACKEND_BYTES: '',
    ETCD_AUTO_COMPACTION_MODE: 'revision',
    ETCD_AUTO_COMPACTION_RETENTION: '1000',
    ALLOW_NONE_AUTHENTICATION: 'yes',
  };
}
