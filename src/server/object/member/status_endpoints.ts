import { create } from '@bufbuild/protobuf';
import { INTERNAL } from '../../../shared/api/auth/caller.ts';
import { ANONYMOUS, type CallContext, type PlainReply } from '../../../shared/api/call.ts';
import { CLOCKS_QUERY } from '../../../shared/api/clocks.ts';
import { NO_BACKUP_PATH } from '../../../shared/api/clusters/deployment_record.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import { AlarmType, RangeRequestSchema } from '../../../shared/api/gen/rpc_pb.ts';
import { ETCD_VERSION } from '../../../shared/config/etcd_version.ts';
import { FEATURE_LEVEL } from '../../../shared/config/features.ts';
import { RELEASE } from '../../../shared/config/release.ts';
import { requestTimeoutMs } from '../../../shared/config.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import type { Activity } from '../../../shared/metrics/activity.ts';
import {
  type HealthProbes,
  inspectHealth,
  isProbePath,
  unhealthyReply,
} from '../../../shared/metrics/health.ts';
import { METRICS_CONTENT_TYPE } from '../../../shared/metrics/member_metrics.ts';
import type { Levels } from '../../../shared/metrics/releases.ts';
import type { MemberUsage } from '../../../shared/metrics/usage.ts';
import type { EtcdServer } from '../../member/etcd_server.ts';
import { NO_ROOM } from '../../member/raft_node/snapshot_receiver.ts';
import { reportedVersion } from '../../state/cluster_version.ts';
import type { MetricsRecorder } from '../meter/metrics_recorder.ts';

/**
 * Serves the endpoints that are not etcd methods: /version, /metrics, /health, /livez, /readyz and
 * their parts, and /members for the gateway.
 * @param server null while the member does not serve; `reason` tells why
 */
export async function serveStatus(
  path: string,
  query: string,
  server: EtcdServer | null,
  reason: string,
  meter: MetricsRecorder,
): Promise<PlainReply> {
  if (path === '/version') {
    const version = server && reportedVersion(server.machine.version);
    const body = JSON.stringify({
      etcdserver: ETCD_VERSION,
      etcdcluster: version ?? 'not_decided',
      storage: version ?? 'unknown',
    });
    const reply = { status: 200, contentType: 'application/json', body };
    if (query !== CLOCKS_QUERY || server === null) return reply;
    const { environment } = server;
    const database = environment.databaseClockMs();
    const lagMs = database - environment.wallClockMs();
    return { ...reply, clocks: { object: environment.trustedNowMs(), database, lagMs } };
  }
  if (path === '/metrics') {
    return { status: 200, contentType: METRICS_CONTENT_TYPE, body: meter.render(server) };
  }
  if (!server) return unhealthyReply(path, reason);
  if (path === NO_BACKUP_PATH) {
    server.maintenance.backups?.forgetLast();
    return { status: 200, contentType: 'application/json', body: '{}' };
  }
  if (path === '/members') {
    const body = JSON.stringify(server.membership.memberHints ?? []);
    return { status: 200, contentType: 'application/json', body };
  }
  const parameters = new URLSearchParams(query);
  const mayWake = parameters.get('wake') !== 'false';
  if (path === '/health' && mayWake && parameters.get('serializable') !== 'true') {
    recheckSpace(server);
  }
  const reply = await inspectHealth(path, query, probesOf(server, meter, mayWake));
  if (reply === null) {
    return { status: 404, contentType: 'text/plain; charset=utf-8', body: '404 page not found\n' };
  }
  const { success, failures } = meter.metrics.health;
  if (!isProbePath(path)) (reply.status === 200 ? success : failures).inc();
  return reply;
}

/**
 * Whether the caller has the role root, for the gateway. The member decides by the state that it
 * has applied: a linearizable read would keep the cluster awake.
 * @param server null while the member does not serve
 */
export async function checkRoot(
  server: Pick<EtcdServer, 'authentication' | 'machine'> | null,
  caller: CallContext = ANONYMOUS,
): Promise<PlainReply> {
  const contentType = 'application/json';
  try {
    if (server === null) throw EtcdError.of('noLeader');
    if (!server.machine.auth.enabled) throw EtcdError.of('authNotEnabled');
    await server.authentication.access.authenticate('admin', caller);
    return { status: 200, contentType, body: '{}' };
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    return { contentType, ...encodeError(error) };
  }
}

/**
 * Serves /metrics from the rows of a member that has not started. It has no metrics of etcd, whose
 * zeros would look like a lost leader.
 */
export function serveSleeping(meter: MetricsRecorder): PlainReply {
  meter.usage.load();
  return { status: 200, contentType: METRICS_CONTENT_TYPE, body: meter.renderBill() };
}

/** Serves /usage: what the platform bills for the member, and what keeps it awake. */
export function usageReply(
  meter: MetricsRecorder,
  activity: Activity,
  rows: Pick<MemberUsage, 'backups' | 'refusesSnapshot'> = {},
  levels?: Levels,
): PlainReply {
  const release = { name: RELEASE, knownLevel: FEATURE_LEVEL, levels };
  const usage: MemberUsage = { ...meter.usage.usage, activity, ...rows, release };
  const body = JSON.stringify(usage);
  return { status: 200, contentType: 'application/json', body };
}

/**
 * An alarm ends /health before its read, and keeps the clients of a load balancer away. Nothing
 * would then wake the leader to disarm NOSPACE after a deploy has raised the quota.
 */
function recheckSpace({ environment, node, quota, quorumCheck }: EtcdServer): void {
  if (!node.isQuiescent || !quota.isDisarmable) return;
  const timeoutMs = requestTimeoutMs(environment.config.electionTimeoutMs);
  node.barrier(timeoutMs, () => {}, quorumCheck.isConfirmedAsleep);
}

/** @param mayWake false: a sleeping member does not confirm its quorum, however old it is */
function probesOf(server: EtcdServer, meter: MetricsRecorder, mayWake: boolean): HealthProbes {
  const { check, checks } = meter.metrics.health;
  return {
    alarms: () =>
      server.machine
        .alarms()
        .map(({ alarm }) => (alarm === AlarmType.CORRUPT ? 'CORRUPT' : 'NOSPACE')),
    notice: () => server.membership.directory.losses.map(({ reason }) => reason).join('; '),
    downgradeObstacle: () => server.largeValues.obstacle,
    // A sleeping cluster had a leader when it fell asleep. The read finds out whether it still has.
    hasLeader: () => !server.hasLostLeader,
    isLearner: () => server.membership.isLearner,
    read: async (serializable) => {
      if (!serializable && server.node.lacksRoom) return NO_ROOM;
      try {
        const isTrusted = mayWake ? server.quorumCheck.isConfirmedAsleep : server.node.isQuiescent;
        if (!serializable && !isTrusted) await server.consensus.linearizable(ANONYMOUS);
        const request = create(RangeRequestSchema, { key: new Uint8Array(1), limit: 1n });
        server.machine.range(request, INTERNAL);
        return null;
      } catch (error) {
        return messageOf(error);
      }
    },
    checked: (type, name, ok) => {
      check.with(type, name).set(ok ? 1 : 0);
      checks.with(type, name, ok ? 'success' : 'error').inc();
    },
  };
}
