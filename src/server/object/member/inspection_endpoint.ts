import type { BackupHealth } from '../../../shared/api/backup/backup_health.ts';
import type { CallContext, PlainReply } from '../../../shared/api/call.ts';
import { PROBE_PATH } from '../../../shared/api/limit_probes.ts';
import { bucketIn } from '../../../shared/api/placement/jurisdiction.ts';
import { type Activity, ASLEEP } from '../../../shared/metrics/activity.ts';
import { unhealthyReply } from '../../../shared/metrics/health.ts';
import type { Levels } from '../../../shared/metrics/releases.ts';
import { backupHealth, decodeBackupRecord } from '../../member/maintenance/backup_record.ts';
import { recordedSuccessors } from '../../member/membership/forwarding.ts';
import { REMOVED } from '../../member/peers/peer_identity.ts';
import { REFUSAL_ROW } from '../../member/raft_node/snapshot_receiver.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { hasMetaTable, MetaTable } from '../../storage/meta_table.ts';
import { jurisdictionOf } from '../clusters/cluster_variables.ts';
import { ABSENT } from '../clusters/named_cluster.ts';
import type { ObjectStart } from '../platform/object_role.ts';
import { activityOf } from './activity.ts';
import type { ClusterEndpoint } from './cluster_endpoint.ts';
import { serveProbe } from './limit_probes.ts';
import type { MemberLifecycle } from './member_lifecycle.ts';
import { stateOf } from './member_status.ts';
import { checkRoot, serveSleeping, serveStatus, usageReply } from './status_endpoints.ts';

export function isScrape(path: string): boolean {
  return path === '/metrics' || path === '/usage';
}

/** Routes the requests of status_endpoints.ts. It starts the member unless they are scrapes. */
export class InspectionEndpoint {
  readonly #object: ObjectStart;
  readonly #lifecycle: MemberLifecycle;
  readonly #cluster: ClusterEndpoint;
  readonly #env: MemberBindings;

  constructor(
    object: ObjectStart,
    lifecycle: MemberLifecycle,
    cluster: ClusterEndpoint,
    env: MemberBindings,
  ) {
    this.#object = object;
    this.#lifecycle = lifecycle;
    this.#cluster = cluster;
    this.#env = env;
  }

  async serve(path: string, query: string, caller?: CallContext): Promise<PlainReply> {
    const { platform, meter } = this.#lifecycle;
    if (path === PROBE_PATH) return serveProbe(query, platform.ctx.storage, this.#env);
    const { inspections, usageRequests } = meter.metrics.edge;
    (path === '/usage' ? usageRequests : inspections).inc();
    if (
      this.#object.isOpen
        ? this.#lifecycle.status.kind === 'absent'
        : this.#cluster.named?.isFounded === false
    ) {
      // An object that belongs to no cluster must not write rows.
      return { status: 404, contentType: 'text/plain; charset=utf-8', body: `${ABSENT}\n` };
    }
    const refusal = this.#cluster.refusal(caller?.admission);
    if (refusal !== null) return refusal;
    const successors = isScrape(path) ? recordedSuccessors(platform.sql) : null;
    if (successors !== null) return { ...unhealthyReply('/health', REMOVED), members: successors };
    if (path === '/usage') {
      const rows = { backups: this.#backups(), refusesSnapshot: !!this.#row(REFUSAL_ROW)?.length };
      return usageReply(meter, await this.#activity(), rows, this.#levels());
    }
    if (!this.#object.isOpen) {
      if (isScrape(path)) return serveSleeping(meter);
      await this.#object.open();
    }
    const status = isScrape(path) ? this.#lifecycle.status : await this.#lifecycle.settled();
    const server = 'server' in status && status.kind !== 'removed' ? status.server : null;
    const reason = 'reason' in status ? status.reason : '';
    const instead = 'reason' in status && status.members && { members: status.members };
    if (path === '/root') return { ...(await checkRoot(server, caller)), ...instead };
    const reply = await serveStatus(path, query, server, reason, meter);
    return server === null ? { ...reply, state: stateOf(status), ...instead } : reply;
  }

  /** A member that sleeps or cannot start reports from its rows. */
  #row(name: string): Uint8Array | null {
    const { sql } = this.#lifecycle.platform;
    return hasMetaTable(sql) ? new MetaTable(sql).bytes(name) : null;
  }

  #backups(): BackupHealth | undefined {
    const jurisdiction = this.#cluster.named?.definition?.jurisdiction ?? null;
    if (!bucketIn(this.#env, jurisdiction, jurisdictionOf(this.#env))) return undefined;
    return backupHealth(decodeBackupRecord(this.#row('backups')), Date.now());
  }

  #levels(): Levels | undefined {
    const { status } = this.#lifecycle;
    return this.#object.isOpen && 'server' in status ? status.server.maintenance.levels : undefined;
  }

  async #activity(): Promise<Activity> {
    const { platform, meter, status, streams } = this.#lifecycle;
    if (!this.#object.isOpen) meter.usage.load();
    const isRunning = this.#object.isOpen && 'server' in status;
    const { isActive } = meter.usage.active;
    const activity = isRunning ? activityOf(status.server, streams, isActive) : ASLEEP;
    // The alarm of a resting follower is only its watchdog.
    return activity.isAwake || (isRunning && status.server.node.isResting)
      ? activity
      : { ...activity, wakesAtMs: await platform.ctx.storage.getAlarm() };
  }
}
