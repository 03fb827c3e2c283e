import { BillMetrics } from './bill.ts';
import { DISK_SECONDS, doubling } from './buckets.ts';
import { CallMetrics } from './calls.ts';
import { Counter } from './metric.ts';
import { PeerMetrics } from './peers.ts';
import { Registry } from './registry.ts';

/**
 * The metrics of one member, under etcd's names and with etcd's types. A few totals are gauges in
 * etcd, because it reads them from the state, and are gauges here too. Member ids are in hex.
 */
export class MemberMetrics {
  readonly registry = new Registry();
  readonly server = serverMetrics(this.registry);
  readonly health = healthMetrics(this.registry);
  readonly disk = diskMetrics(this.registry);
  readonly mvcc = mvccMetrics(this.registry);
  readonly debugging = debuggingMetrics(this.registry);
  readonly readLeases = readLeaseMetrics(this.registry);
  readonly peers = new PeerMetrics(this.registry);
  readonly clients = clientMetrics(this.registry);
  readonly calls = new CallMetrics(this.registry);
  /** The events of this instance. */
  readonly edge = new EventCounters();
  readonly billRegistry = new Registry();
  readonly bill = new BillMetrics(this.billRegistry);

  /** The body of /metrics. */
  render(): string {
    return this.registry.render() + this.billRegistry.render();
  }
}

/** The content type of {@link MemberMetrics.render}. */
export const METRICS_CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

function serverMetrics(r: Registry) {
  return {
    hasLeader: r.gauge('etcd_server_has_leader', '1 if this member knows a leader.'),
    isLeader: r.gauge('etcd_server_is_leader', '1 if this member leads.'),
    isLearner: r.gauge('etcd_server_is_learner', '1 if this member has no vote.'),
    id: r.gauges('etcd_server_id', 'Always 1; the label holds the member id.', ['server_id']),
    version: r.gauges('etcd_server_version', 'Always 1; the label holds the version.', [
      'server_version',
    ]),
    clusterVersion: r.gauges('etcd_cluster_version', '1 for the version the cluster agreed on.', [
      'cluster_version',
    ]),
    leaderChangesSeen: r.counter('etcd_server_leader_changes_seen_total', 'New leaders seen.'),
    proposalsCommitted: r.gauge('etcd_server_proposals_committed_total', 'The commit index.'),
    proposalsApplied: r.gauge('etcd_server_proposals_applied_total', 'The applied index.'),
    proposalsPending: r.gauge('etcd_server_proposals_pending', 'Proposals waiting here.'),
    proposalsFailed: r.counter('etcd_server_proposals_failed_total', 'Proposals that failed here.'),
    heartbeatSendFailures: r.counter(
      'etcd_server_heartbeat_send_failures_total',
      'Heartbeats that the leader could not send in time.',
    ),
    slowApply: r.counter(
      'etcd_server_slow_apply_total',
      'Turns that took longer than ETCD_WARNING_APPLY_DURATION.',
    ),
    slowReadIndexes: r.counter(
      'etcd_server_slow_read_indexes_total',
      'Reads that timed out while they waited for a read index.',
    ),
    readIndexesFailed: r.counter(
      'etcd_server_read_indexes_failed_total',
      'Requests for a read index that failed and were retried.',
    ),
    quotaBackendBytes: r.gauge('etcd_server_quota_backend_bytes', 'The limit on the database.'),
    nearlyFull: r.gauges('edgetcd_nearly_full', '1 if data that stays fills 80% of the space.', []),
    learnerPromotes: r.counter('etcd_server_learner_promote_successes', 'Learners promoted here.'),
    snapshotsInProgress: r.gauge(
      'etcd_server_snapshot_apply_in_progress_total',
      '1 while a snapshot is being installed.',
    ),
    processStartSeconds: r.gauge(
      'process_start_time_seconds',
      'When this instance of the member started, in seconds since 1970.',
    ),
  };
}

function healthMetrics(r: Registry) {
  return {
    success: r.counter('etcd_server_health_success', 'Successful responses of /health.'),
    failures: r.counter('etcd_server_health_failures', 'Failed responses of /health.'),
    check: r.gauges('etcd_server_healthcheck', '1 if the last run of the check succeeded.', [
      'type',
      'name',
    ]),
    checks: r.counters('etcd_server_healthchecks_total', 'Checks by outcome: success or error.', [
      'type',
      'name',
      'status',
    ]),
  };
}

function diskMetrics(r: Registry) {
  return {
    walFsyncSeconds: r.histogram(
      'etcd_disk_wal_fsync_duration_seconds',
      'From writing rows of the log to knowing that they are durable.',
      DISK_SECONDS,
    ),
    walWriteBytes: r.gauge('etcd_disk_wal_write_bytes_total', 'Bytes written to the log.'),
    backendCommitSeconds: r.histogram(
      'etcd_disk_backend_commit_duration_seconds',
      'From writing applied commands to the state tables to knowing that they are durable.',
      DISK_SECONDS,
    ),
    snapDbFsyncSeconds: r.histogram(
      'etcd_snap_db_fsync_duration_seconds',
      "From installing a leader's snapshot to knowing that it is durable.",
      DISK_SECONDS,
    ),
    backendDefragSeconds: r.histogram(
      'etcd_disk_backend_defrag_duration_seconds',
      'Defragmenting the database.',
      doubling(0.1, 13),
    ),
    backendSnapshotSeconds: r.histogram(
      'etcd_disk_backend_snapshot_duration_seconds',
      'Sending a snapshot.',
      doubling(0.01, 17),
    ),
  };
}

function mvccMetrics(r: Registry) {
  return {
    dbBytes: r.gauge('etcd_mvcc_db_total_size_in_bytes', 'The size of the database.'),
    dbInUseBytes: r.gauge(
      'etcd_mvcc_db_total_size_in_use_in_bytes',
      'The used part of the database.',
    ),
    openReadTransactions: r.gauge(
      'etcd_mvcc_db_open_read_transactions',
      'Open snapshots of the state.',
    ),
    puts: r.counter('etcd_mvcc_put_total', 'Puts seen by this member.'),
    deletes: r.counter('etcd_mvcc_delete_total', 'Deletes seen by this member.'),
    ranges: r.counter(
      'etcd_mvcc_range_total',
      'Ranges served by this member, including those in its write transactions.',
    ),
    txns: r.counter('etcd_mvcc_txn_total', 'Transactions seen by this member.'),
    hashSeconds: r.histogram(
      'etcd_mvcc_hash_duration_seconds',
      'Hashing the database.',
      doubling(0.01, 15),
    ),
  };
}

function debuggingMetrics(r: Registry) {
  return {
    keys: r.gauge('etcd_debugging_mvcc_keys_total', 'Keys that exist.'),
    watchers: r.gauge('etcd_debugging_mvcc_watcher_total', 'Watchers.'),
    watchStreams: r.gauge('etcd_debugging_mvcc_watch_stream_total', 'Streams of watchers.'),
    slowWatchers: r.gauge('etcd_debugging_mvcc_slow_watcher_total', 'Watchers that lag behind.'),
    pendingEvents: r.gauge(
      'etcd_debugging_mvcc_pending_events_total',
      'Revisions that slow watchers have not processed yet.',
    ),
    events: r.counter('etcd_debugging_mvcc_events_total', 'Events sent.'),
    currentRevision: r.gauges('etcd_debugging_mvcc_current_revision', 'The current revision.', []),
    compactRevision: r.gauges('etcd_debugging_mvcc_compact_revision', 'The last compaction.', []),
    compactedKeys: r.counter('etcd_debugging_mvcc_db_compaction_keys_total', 'Keys compacted.'),
    leases: r.gauge('edgetcd_leases', 'Leases that exist.'),
    deadlines: r.gauge('edgetcd_deadlines', 'Keys with a deadline.'),
    leasesGranted: r.counter('etcd_debugging_lease_granted_total', 'Leases granted.'),
    leasesRenewed: r.counter('etcd_debugging_lease_renewed_total', 'Renewals at the leader.'),
    leasesRevoked: r.counter('etcd_debugging_lease_revoked_total', 'Leases revoked.'),
    leasesExpired: r.counter('etcd_debugging_server_lease_expired_total', 'Leases expired.'),
    authRevision: r.gauges('etcd_debugging_auth_revision', 'The revision of users and roles.', []),
  };
}

function readLeaseMetrics(r: Registry) {
  return {
    prefixes: r.gauge('edgetcd_read_lease_prefixes', 'Prefixes with read leases.'),
    phase: r.gauge('edgetcd_read_lease_phase', '0: open, 1: sealed, 2: closing.'),
    waiting: r.gauge('edgetcd_read_lease_waiting_writes', 'Writes that wait for read leases.'),
    waits: r.counter('edgetcd_read_lease_waits_total', 'Writes that have waited for read leases.'),
    waitSeconds: r.counter('edgetcd_read_lease_wait_seconds_total', 'The time of these waits.'),
  };
}

function clientMetrics(r: Registry) {
  return {
    sentBytes: r.counter(
      'etcd_network_client_grpc_sent_bytes_total',
      'Characters of JSON in responses to clients.',
    ),
    receivedBytes: r.counter(
      'etcd_network_client_grpc_received_bytes_total',
      "Characters of JSON in clients' requests.",
    ),
  };
}

/** The events that come to the object, which the platform bills: see {@link BillMetrics}. */
class EventCounters {
  /** Unary calls of clients. */
  readonly calls = new Counter();
  /** Worker requests that have shared the call of another one. */
  readonly joinedRequests = new Counter();
  /** Streams that clients opened, over any transport. */
  readonly streams = new Counter();
  /** Messages that clients sent on sockets. */
  readonly streamFrames = new Counter();
  /** Requests of peers with a body, and their connections. */
  readonly peerRequests = new Counter();
  /** Messages of peers on sockets, including responses to this member. */
  readonly peerFrames = new Counter();
  readonly inspections = new Counter();
  /** Requests of the gateway for the usage, to show the costs of all members. */
  readonly usageRequests = new Counter();
  readonly alarms = new Counter();
}
