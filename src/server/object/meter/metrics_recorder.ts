import type { Code } from '../../../shared/api/errors/error.ts';
import type { TxnResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { methodOf, waits } from '../../../shared/api/methods.ts';
import { ETCD_VERSION } from '../../../shared/config/etcd_version.ts';
import { MemberMetrics } from '../../../shared/metrics/member_metrics.ts';
import type { EtcdServer } from '../../member/etcd_server.ts';
import { type ClusterIdentity, idToUint64 } from '../../member/identity.ts';
import type { Log } from '../../member/platform/logger.ts';
import { PeerStats } from '../../member/platform/peer_stats.ts';
import type { MemberId } from '../../raft/message.ts';
import type { SoftState } from '../../raft/ready.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import type { ApplyResult } from '../../state/apply_result.ts';
import { reportedVersion } from '../../state/cluster_version.ts';
import { SEALED } from '../../state/seal.ts';
import type { Sql } from '../../storage/sql.ts';
import { UsageRecorder } from './usage_recorder.ts';

/** The configuration that the recorder needs. */
type MetricsConfig = Pick<
  MemberConfig,
  'heartbeatIntervalMs' | 'warningApplyMs' | 'warningUnaryMs' | 'extensiveMetrics'
>;

/** The least interval between two log lines about slow calls. */
const SLOW_CALLS_INTERVAL_MS = 1_000;

/**
 * Keeps a member's metrics. Events are counted as they happen; totals are read from the state when
 * /metrics is requested.
 */
export class MetricsRecorder {
  readonly metrics = new MemberMetrics();
  /** The exchanges with peers, for the statistics of the v2 API. */
  readonly peerStats = new PeerStats();
  /** What the platform bills, over all instances. */
  readonly usage: UsageRecorder;
  readonly #nowMs: () => number;
  #config: MetricsConfig | null = null;
  #warningUnaryMs = Number.POSITIVE_INFINITY;
  /** The first call to a new cluster waits for its first election, which deserves no warning. */
  #firstElectionMs = Number.NEGATIVE_INFINITY;
  #log: Log = () => {};
  /** Slow calls since the last log line about them. */
  #slowCalls = 0;
  #clusterVersion = '';
  #slowLoggedMs = Number.NEGATIVE_INFINITY;
  #self: MemberId = '';
  #leader: MemberId | null = null;
  /** Ranges in transactions that write; the other ranges are counted as calls. */
  #txnRanges = 0;

  constructor(
    sql: Sql,
    nowMs: () => number,
    wallClockMs = () => Date.now(),
    later?: (work: () => void) => void,
  ) {
    this.#nowMs = nowMs;
    this.usage = new UsageRecorder(sql, this.metrics.edge, nowMs, wallClockMs, later);
    const { server, calls, mvcc, disk } = this.metrics;
    server.processStartSeconds.set(nowMs() / 1000);
    server.version.with(ETCD_VERSION).set(1);
    calls.measureInto('/v3/maintenance/hash', mvcc.hashSeconds);
    calls.measureInto('/v3/maintenance/hashkv', mvcc.hashSeconds);
    calls.measureInto('/v3/maintenance/defragment', disk.backendDefragSeconds);
    calls.measureInto('/v3/maintenance/snapshot', disk.backendSnapshotSeconds);
  }

  /** A gauge that is 1 while the leader's snapshot is being installed. */
  get installing() {
    return this.metrics.server.snapshotsInProgress;
  }

  /** The member calls this when it knows its configuration and its identity. */
  configure(config: MetricsConfig, { memberId, members }: ClusterIdentity, log: Log): void {
    this.#config = config;
    this.#warningUnaryMs = config.warningUnaryMs;
    this.#log = log;
    this.#self = memberId;
    if (config.extensiveMetrics) this.metrics.calls.measureSeconds();
    this.#setPeers(members.map(({ id }) => id));
  }

  /** Counts a client's call that begins. @returns the start time, for {@link handled} */
  started(path: string): number {
    this.metrics.calls.started(path);
    return this.#nowMs();
  }

  /** Counts a client's stream that begins. @returns the start time, for {@link handled} */
  streamStarted(path: string): number {
    this.metrics.edge.streams.inc();
    return this.started(path);
  }

  /** Counts a call that has ended. */
  handled(path: string, code: Code, startMs: number, summary?: () => string): void {
    const ms = this.#nowMs() - startMs;
    this.metrics.calls.handled(path, code, ms / 1000);
    const isSlow = ms > this.#warningUnaryMs && startMs > this.#firstElectionMs;
    if (isSlow) this.#logSlowCall(path, ms, summary);
  }

  /** Characters of a client's request. */
  received(chars: number): void {
    this.metrics.clients.receivedBytes.value += chars;
  }

  /** Characters of a response to a client. */
  sent(chars: number): void {
    this.metrics.clients.sentBytes.value += chars;
  }

  applied({ command: { request }, response, error, granted, firstRevision }: ApplyResult): void {
    if (firstRevision !== null || error === SEALED) return;
    const { mvcc, debugging } = this.metrics;
    if (request.case === 'put' || request.case === 'increment') mvcc.puts.inc();
    if (request.case === 'deleteRange') mvcc.deletes.inc();
    if (request.case === 'memberPromote' && !error) this.#promoted();
    if (granted.length > 0) debugging.leasesGranted.inc(granted.length);
    const endsLease = request.case === 'leaseRevoke' || request.case === 'leaseExpire';
    if (endsLease && !error) debugging.leasesRevoked.inc();
    if (request.case !== 'txn' || response === null) return;
    const { puts, deletes, ranges } = countOperations(response as TxnResponse);
    mvcc.puts.inc(puts);
    mvcc.deletes.inc(deletes);
    this.#txnRanges += ranges;
    if (puts + deletes + ranges > 1) mvcc.txns.inc();
  }

  /** A turn of the node has applied entries. */
  turnApplied(ms: number): void {
    if (this.#config === null || ms <= this.#config.warningApplyMs) return;
    this.metrics.server.slowApply.inc();
    this.#log('warn', `applying entries took ${ms} ms`);
  }

  /** @param isAsleep the cluster had a leader when it fell asleep */
  softState({ role, leader, term }: SoftState, isAsleep: boolean): void {
    if (term <= 1 && leader === null && !isAsleep) this.#firstElectionMs = this.#nowMs();
    const { server } = this.metrics;
    server.hasLeader.set(leader === null && !isAsleep ? 0 : 1);
    server.isLeader.set(role === 'leader' ? 1 : 0);
    if (leader !== null && leader !== this.#leader) server.leaderChangesSeen.inc();
    if (leader !== null) this.#leader = leader;
  }

  /**
   * The node's alarm, set to that time, has fired. A leader whose alarm is late by more than a
   * heartbeat interval has missed a heartbeat; etcd's contention detector counts the same.
   */
  rang(atMs: number): void {
    const { server } = this.metrics;
    if (server.isLeader.value === 0 || this.#config === null) return;
    const lateMs = this.#nowMs() - atMs;
    if (lateMs > this.#config.heartbeatIntervalMs) server.heartbeatSendFailures.inc();
  }

  /** A peer has responded to a frame of this member. */
  exchanged(peer: MemberId, sentBytes: number, receivedBytes: number, ms: number): void {
    const series = this.metrics.peers.of(this.#self, peer);
    series.sentBytes.inc(sentBytes);
    series.receivedBytes.inc(receivedBytes);
    series.roundTripSeconds.observe(ms / 1000);
    series.active.set(1);
    this.peerStats.exchanged(peer, ms);
    this.metrics.edge.peerFrames.inc();
  }

  exchangeFailed(peer: MemberId): void {
    const series = this.metrics.peers.of(this.#self, peer);
    series.sentFailures.inc();
    series.active.set(0);
    this.peerStats.failed(peer);
  }

  /** This member has responded to a peer's frame. @param taken whether it accepted the frame */
  answeredPeer(peer: MemberId, receivedBytes: number, sentBytes: number, taken: boolean): void {
    const series = this.metrics.peers.find(peer);
    series?.receivedBytes.inc(receivedBytes);
    series?.sentBytes.inc(sentBytes);
    if (!taken) series?.receivedFailures.inc();
    this.peerStats.received();
  }

  /** The text of /metrics. */
  render(etcdServer: EtcdServer | null): string {
    const { mvcc, calls } = this.metrics;
    if (etcdServer) this.#readTotals(etcdServer);
    mvcc.ranges.value = calls.succeeded('/v3/kv/range') + this.#txnRanges;
    this.usage.show(this.metrics);
    return this.metrics.render();
  }

  /** The part of /metrics that a member has before it starts. */
  renderBill(): string {
    this.usage.show(this.metrics);
    return this.metrics.billRegistry.render();
  }

  /** As in etcd, only the leader counts promotions. */
  #promoted(): void {
    const { server } = this.metrics;
    if (server.isLeader.value === 1) server.learnerPromotes.inc();
  }

  /** Reads the gauges and totals that the member keeps itself. */
  #readTotals(etcdServer: EtcdServer): void {
    const { server, mvcc, debugging } = this.metrics;
    const { raft, pendingProposals, failedProposals, slowReads, failedReads } =
      etcdServer.node.status;
    const { machine, environment } = etcdServer;
    const { dbSizeBytes, dbSizeInUseBytes, keyCount, openReads, compactedVersions } =
      machine.status;
    server.id.with(idToUint64(raft.id).toString(16)).set(1);
    server.isLearner.set(etcdServer.membership.isLearner ? 1 : 0);
    server.proposalsCommitted.set(raft.commit);
    server.proposalsApplied.set(machine.appliedIndex);
    server.proposalsPending.set(pendingProposals);
    server.proposalsFailed.value = failedProposals;
    server.slowReadIndexes.value = slowReads;
    server.readIndexesFailed.value = failedReads;
    server.quotaBackendBytes.set(environment.config.quotaBackendBytes);
    const isNearlyFull = etcdServer.quota.isNearlyFull();
    if (isNearlyFull !== null) server.nearlyFull.with().set(Number(isNearlyFull));
    mvcc.dbBytes.set(dbSizeBytes);
    mvcc.dbInUseBytes.set(dbSizeInUseBytes);
    mvcc.openReadTransactions.set(openReads);
    debugging.keys.set(keyCount);
    debugging.compactedKeys.value = compactedVersions;
    debugging.leases.set(machine.leaseCount);
    debugging.deadlines.set(machine.deadlines.count);
    debugging.leasesRenewed.value = etcdServer.lessor.totals.renewals;
    debugging.leasesExpired.value = etcdServer.lessor.totals.expiries;
    const { watchers, slowWatchers, pendingRevisions, eventsSent } = etcdServer.watches.stats;
    debugging.watchers.set(watchers);
    debugging.watchStreams.set(etcdServer.watchStreams.size);
    debugging.slowWatchers.set(slowWatchers);
    debugging.pendingEvents.set(pendingRevisions);
    debugging.events.value = eventsSent;
    debugging.authRevision.with().set(machine.auth.revision);
    const version = reportedVersion(machine.version);
    if (version !== null) this.#setClusterVersion(version);
    debugging.currentRevision.with().set(machine.revision);
    debugging.compactRevision.with().set(machine.compactRevision);
    this.#setPeers([...raft.confState.voters, ...raft.confState.learners]);
    this.#readSeal(etcdServer);
  }

  #readSeal({ machine, sealKeeper }: EtcdServer): void {
    const { readLeases } = this.metrics;
    const { waitingWrites, waits, waitedMs } = sealKeeper.status;
    readLeases.prefixes.set(machine.seal.record.prefixes.length);
    readLeases.phase.set(machine.seal.record.phase);
    readLeases.waiting.set(waitingWrites);
    readLeases.waits.value = waits;
    readLeases.waitSeconds.value = waitedMs / 1_000;
  }

  /**
   * Logs at most one line per interval: logging every call would slow an overloaded member down.
   */
  #logSlowCall(path: string, ms: number, summary?: () => string): void {
    // Streams last as long as their clients want, and some calls wait for locks or elections.
    if (methodOf(path)?.kind !== 'unary' || waits(path)) return;
    this.#slowCalls++;
    const nowMs = this.#nowMs();
    if (nowMs - this.#slowLoggedMs < SLOW_CALLS_INTERVAL_MS) return;
    const others = this.#slowCalls > 1 ? ` (${this.#slowCalls} such calls)` : '';
    this.#log('warn', `${path} took ${ms} ms${others}${summary ? `: ${summary()}` : ''}`);
    this.#slowLoggedMs = nowMs;
    this.#slowCalls = 0;
  }

  /** etcd shows `3.5.0` as `3.5`. The series of an earlier version drops to 0. */
  #setClusterVersion(version: string): void {
    const { clusterVersion } = this.metrics.server;
    if (this.#clusterVersion !== '') clusterVersion.with(this.#clusterVersion).set(0);
    this.#clusterVersion = version.replace(/\.0$/, '');
    clusterVersion.with(this.#clusterVersion).set(1);
  }

  #setPeers(members: readonly MemberId[]): void {
    const peers = members.filter((id) => id !== this.#self);
    this.metrics.peers.setKnown(this.#self, peers);
  }
}

/** Counts the executed operations of a transaction and those nested in it, as etcd does. */
function countOperations({ responses }: TxnResponse, counts = { puts: 0, deletes: 0, ranges: 0 }) {
  for (const { response } of responses) {
    if (response.case === 'responsePut') counts.puts++;
    else if (response.case === 'responseDeleteRange') counts.deletes++;
    else if (response.case === 'responseRange') counts.ranges++;
    else if (response.case === 'responseTxn') countOperations(response.value, counts);
  }
  return counts;
}
