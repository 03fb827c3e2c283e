import type { RestoreStatus, RestoreStep } from '../../api/backup/restore_step.ts';
import { EtcdError } from '../../api/error.ts';
import { limits } from '../../config.ts';
import { messageOf } from '../../lib/error.ts';
import { microtask } from '../../lib/microtask.ts';
import { StorageLossError } from '../../raft/storage_loss.ts';
import { Sql, type SqlBackend } from '../../storage/sql.ts';
import type { SqlDisk } from '../../storage/sql_disk.ts';
import type { Frame, FrameReply } from '../../transport/frame.ts';
import { openSignedTokens, type SignedTokens } from '../auth/signed_tokens.ts';
import { boundResolver } from '../bootstrap/resolver.ts';
import type { MemberBindings } from '../config/bindings.ts';
import { type MemberConfig, memberConfig } from '../config/member_config.ts';
import type { MemberEnvironment } from '../environment.ts';
import { checkInitialHash } from '../maintenance/initial_corruption_check.ts';
import { NOT_TO_BE_RESTORED, RestoreReceiver } from '../maintenance/restore_receiver.ts';
import { ClusterJoin, type JoinedMember } from '../membership/join.ts';
import type { JoinEnvironment } from '../membership/join_environment.ts';
import { handlePeerFrame } from '../membership/peer_handler.ts';
import { REMOVED } from '../membership/peer_identity.ts';
import { connectPeer } from '../membership/peer_set.ts';
import { wipeIfReadmitted } from '../membership/readmission.ts';
import type { ActiveTime } from '../platform/active_time.ts';
import { databaseClock } from '../platform/database_clock.ts';
import {
  isDatabaseError,
  isDatabaseLocked,
  recordDamage,
  stopMember,
} from '../platform/database_damage.ts';
import { logger } from '../platform/logger.ts';
import { cryptoRandom, monotonicClock } from '../platform/platform.ts';
import { Timers } from '../platform/timers.ts';
import { Dispatcher, type Host, type Unavailable } from '../rpc/dispatch.ts';
import { StreamEndpoint } from '../streams/stream_endpoint.ts';
import { ABSENT } from './clusters/named_cluster.ts';
import { ConditionLog } from './condition_log.ts';
import { DatabaseMigration, openDatabase } from './database.ts';
import { EtcdServer } from './etcd_server.ts';
import { BEING_RESTORED, InPlaceRestore, isBeingRestored } from './in_place_restore.ts';
import { instrumented } from './instrumented_disk.ts';
import { MemberAlarm } from './member_alarm.ts';
import type { MemberStatus, SettledStatus } from './member_status.ts';
import { MetricsRecorder } from './metrics_recorder.ts';

/** How long an instance that ends on request waits, so that its response can leave. */
export const RESPONSE_MS = 50;

/**
 * Starts and stops a member in its Durable Object: opens the database, joins the cluster, and runs
 * the server. Storage, sockets and timers meet only here.
 */
export class MemberLifecycle implements Host {
  readonly #nowMs = monotonicClock();
  readonly meter: MetricsRecorder;
  readonly streams: StreamEndpoint;
  readonly #ctx: DurableObjectState;
  #bindings: MemberBindings;
  readonly #timers: Timers;
  readonly sql: Sql;
  readonly #alarm: MemberAlarm;
  /** Resolves when everything written so far is durable. */
  readonly #sync: () => Promise<void>;
  #status: MemberStatus = { kind: 'starting', reason: 'the member is starting' };
  #join: ClusterJoin | null = null;
  #signedTokens: SignedTokens | null = null;
  #restoreReceiver: RestoreReceiver | null = null;
  /** Null if the database cannot be opened. */
  #inPlaceRestore: InPlaceRestore | null = null;
  /** See {@link MemberEnvironment}. */
  named: MemberEnvironment['named'] | null = null;
  /** The alarm fired while the member was starting. */
  #isWakeDue = false;

  constructor(ctx: DurableObjectState, bindings: MemberBindings) {
    this.#ctx = ctx;
    this.#bindings = bindings;
    this.#sync = () => ctx.storage.sync();
    this.#alarm = new MemberAlarm(ctx.storage);
    this.sql = new Sql(ctx.storage.sql as unknown as SqlBackend);
    this.meter = new MetricsRecorder(this.sql, this.#nowMs);
    this.#timers = new Timers(this.#nowMs, this.meter.usage.active);
    this.streams = new StreamEndpoint(ctx, () => this.#checkCurrent(), this.#nowMs);
  }

  get active(): ActiveTime {
    return this.meter.usage.active;
  }

  get status(): MemberStatus {
    return this.#status;
  }

  get unavailable(): Unavailable | null {
    return 'reason' in this.#status ? this.#status : null;
  }

  /**
   * Reads settings and rows. It never throws: clients get an error as the reason of a 503.
   * @param bindings null if the object belongs to no cluster; it then writes nothing
   */
  async open(name: string, bindings: MemberBindings | null): Promise<void> {
    if (bindings === null) {
      this.#status = { kind: 'absent', reason: ABSENT };
      // An instance that ended during the deletion of the cluster has left its sockets open.
      this.streams.stop();
      return;
    }
    this.#bindings = bindings;
    this.#status = { kind: 'starting', reason: 'the member is starting' };
    try {
      this.meter.usage.load();
      const settings = memberConfig(name, bindings);
      this.#signedTokens = await openSignedTokens(settings.auth.tokens);
      const { storage } = this.#ctx;
      wipeIfReadmitted(this.sql, storage, name);
      const migration = new DatabaseMigration(this.sql, storage);
      if (migration.isDue) {
        this.#status = { kind: 'starting', reason: 'the member is starting: it migrates its data' };
        return migration.begin(this.#ctx, (reason) => this.#fail(reason));
      }
      const disk = openDatabase(this.sql, storage, name, settings.quotaBackendBytes);
      this.#inPlaceRestore = this.#openRestore(settings, disk);
      if (isBeingRestored(disk.meta)) {
        this.#status = { kind: 'starting', reason: BEING_RESTORED };
        return;
      }
      if (settings.restore) {
        this.#restoreReceiver = new RestoreReceiver(disk, (body) => storage.transactionSync(body));
        this.#status = { kind: 'starting', reason: 'the member is starting: it is being restored' };
        return;
      }
      await this.#start(settings, disk);
    } catch (error) {
      this.#fail(messageOf(error));
      if (isDatabaseLocked(error)) this.#ctx.abort(messageOf(error));
    }
  }

  /**
   * The status once the member has caught up, or has taken too long.
   * @param chars the size of the request that waits
   */
  settled(chars = 0): SettledStatus | Promise<SettledStatus> {
    if (this.#status.kind !== 'catchingUp') return this.#status;
    const { server } = this.#status;
    return new Promise((resolve) => {
      server.readiness.hold((reason) => {
        const status = this.#status;
        if (status.kind !== 'catchingUp') resolve(status);
        else resolve({ kind: 'starting', reason: reason ?? 'the member is starting' });
      }, chars);
    });
  }

  async alarm(): Promise<void> {
    this.meter.metrics.edge.alarms.inc();
    // The next instance needs the alarm, and the platform repeats one that fails.
    if (this.#status.kind === 'failed' && this.sql.hasFailed) throw new Error(this.#status.reason);
    await this.#inPlaceRestore?.alarm();
    const server = this.#server;
    if (server === null) this.#isWakeDue = true;
    else await server.alarm();
  }

  /** See durable_object.ts. @returns null, or why the chunk is rejected */
  restore(chunk: Uint8Array | null, bumpRevision?: number): string | null {
    const receiver = this.#restoreReceiver;
    return receiver ? receiver.take(chunk, bumpRevision) : NOT_TO_BE_RESTORED;
  }

  /** Takes a step of a restore in place. @throws Error if the member has no database */
  restoreInPlace(step: RestoreStep): Promise<RestoreStatus> {
    if (this.#inPlaceRestore !== null) return this.#inPlaceRestore.take(step);
    throw new Error('reason' in this.#status ? this.#status.reason : 'the member is starting');
  }

  /** Handles a frame of a peer. The member also replies while it does not run. */
  handleFrame(frame: Frame | string): Promise<FrameReply> {
    // A replaced instance must not respond from memory. Raft messages are checked in their turn.
    if (typeof frame === 'string' || frame.body.kind !== 'messages') this.#checkCurrent();
    const status = this.#status;
    const join = this.#join;
    if (status.kind === 'failed') join?.readmission.frameReceived();
    return handlePeerFrame(frame, {
      self: join?.self ?? null,
      peers: join?.peers ?? null,
      server: this.#server,
      reason: 'reason' in status ? status.reason : '',
      sync: this.#sync,
    });
  }

  /** Logs a defect with its stack, which the client does not see. */
  unexpected(path: string, error: unknown): EtcdError {
    if (isDatabaseError(error)) return stopMember(this.#server?.node ?? null, error);
    console.error(`${path}:`, error instanceof Error ? error.stack : error);
    return EtcdError.of('internal');
  }

  /** The current members of the cluster, as far as this one knows. */
  get memberNames(): readonly string[] {
    return (this.#join?.peers?.directory.members ?? []).map(({ name }) => name);
  }

  /** Null before the member takes part in the cluster, and after it has stopped. */
  get #server(): EtcdServer | null {
    return 'server' in this.#status ? this.#status.server : null;
  }

  /** The platform ends a replaced instance that reads its storage. Before the join it has none. */
  #checkCurrent(): void {
    if (this.#join !== null) this.sql.row('SELECT value FROM meta WHERE name = ?', 'epoch');
  }

  async #start(settings: MemberConfig, disk: SqlDisk): Promise<void> {
    const env = this.#joinEnvironment(settings, disk);
    for (const note of settings.notes) env.log('warn', note);
    const join = new ClusterJoin(env);
    this.#join = join;
    const { reason, isRemoved } = join.readmission;
    if (reason !== null) {
      this.#fail(reason, isRemoved);
      if (!isRemoved) await join.announceLoss();
      return;
    }
    // A client's first request to a cluster of one member creates it, and waits here.
    const joined = (await join.resume()) ?? (join.isAlone ? await join.join() : null);
    if (joined && !settings.initialCorruptCheck) return this.#run(joined, disk, env);
    // Not awaited: the object's start delays requests of peers, which may be starting as well.
    void (joined ? this.#compareWithPeers(joined, env) : join.join())
      .then((admitted) => admitted && this.#run(admitted, disk, env))
      .catch((error: unknown) => this.#fail(messageOf(error)));
  }

  /** Returns the same member, or null when its keys differ from those of its peers. */
  async #compareWithPeers(
    joined: JoinedMember,
    { state: store, log }: JoinEnvironment,
  ): Promise<JoinedMember | null> {
    this.#status = { kind: 'starting', reason: 'the member is starting: it compares its data' };
    const { memberId } = joined.identity;
    const { links } = joined.peers;
    const setTimer = (callback: () => void, ms: number) => this.#timers.after(callback, ms);
    const mismatch = await checkInitialHash({ memberId, store, links, setTimer, log });
    if (mismatch === null) return joined;
    this.#fail(mismatch);
    return null;
  }

  #openRestore(config: MemberConfig, disk: SqlDisk): InPlaceRestore {
    const { storage } = this.#ctx;
    return new InPlaceRestore({
      sql: this.sql,
      disk,
      durability: storage,
      config,
      bucket: this.#bindings.BACKUPS ?? null,
      membership: () => {
        const { members, confIndex } = this.#join?.peers?.directory ?? { ...config, confIndex: -1 };
        return { members: members.map(({ name, url }) => ({ name, url })), confIndex };
      },
      restart: (reason) => this.#timers.after(() => this.#ctx.abort(reason), RESPONSE_MS),
    });
  }

  #joinEnvironment(settings: MemberConfig, { meta, state }: SqlDisk): JoinEnvironment {
    const log = logger(settings, (line) => this.meter.usage.logged(line));
    const conditions = new ConditionLog(log, this.#nowMs);
    const after = (callback: () => void, ms: number) => this.#timers.after(callback, ms);
    const mayUsePieces = () => this.#server?.machine.supports('framePieces') ?? false;
    return {
      settings,
      meta,
      state,
      log,
      resolver: boundResolver(this.#bindings.RESOLVER),
      fetch: (url, init) => fetch(url, init),
      connect: (peer) => connectPeer(peer, settings, this.#bindings, after, mayUsePieces),
      nowMs: this.#nowMs,
      sleep: (ms) => this.#timers.sleep(ms),
      sync: this.#sync,
      onIdentity: (identity) => this.meter.configure(settings, identity, log),
      reportWaiting: (reason) => {
        if (this.#server !== null) return;
        this.#status = { kind: 'starting', reason };
        conditions.report(reason);
      },
      reportFailure: (reason, isRemoved) => this.#fail(reason, isRemoved),
      restart: (reason) => this.#ctx.abort(reason),
      peerEvents: {
        after,
        received: (messages) => this.#server?.node.receiveReplies(messages),
        unreachable: (peer, withProposals) => this.#server?.node.unreachable(peer, withProposals),
        snapshotStatus: (to, { transferId, meta: { index, term } }, ok) => {
          if (ok) log('info', `a snapshot of index ${index} has reached ${to}`);
          this.#server?.node.snapshotStatus(to, transferId, index, term, ok);
        },
        exchanged: (peer, sent, got, ms) => this.meter.exchanged(peer, sent, got, ms),
        failed: (peer, reason, isRefusal) => {
          this.meter.exchangeFailed(peer);
          if (isRefusal) conditions.report(`peer ${peer}: ${reason}`);
          else log('debug', `peer ${peer}: ${reason}`);
        },
        removed: () => this.#removalReported(),
      },
    };
  }

  #run({ identity, peers }: JoinedMember, disk: SqlDisk, { settings, log }: JoinEnvironment): void {
    const environment = {
      config: settings,
      identity,
      disk: instrumented(disk, this.meter.metrics.disk, this.meter.installing, this.#nowMs),
      links: peers.links,
      peers,
      left: () => this.#stopServing(),
      ...(this.named && { named: this.named }),
      nowMs: this.#nowMs,
      wallClockMs: () => Date.now(),
      databaseClockMs: databaseClock(this.sql),
      prng: cryptoRandom(),
      peerStats: this.meter.peerStats,
      signedTokens: this.#signedTokens,
      backupBucket: this.meter.usage.metered(this.#bindings.BACKUPS),
      setAlarm: (atMs: number | null) =>
        this.#timers.set(atMs, () => {
          if (atMs !== null) this.meter.rang(atMs);
          this.#server?.node.tick();
        }),
      setTimer: (callback: () => void, ms: number) => this.#timers.after(callback, ms),
      setWakeup: (atMs: number | null) => void this.#alarm.set(atMs),
      soon: microtask,
      defer: (callback: () => void) => this.#timers.defer(callback),
      log,
      fatal: (error: Error) => this.#stop(error),
    };
    const started = new EtcdServer(environment, {
      applied: (result) => this.meter.applied(result),
      turnApplied: (ms) => this.meter.turnApplied(ms),
      softState: (soft) => {
        this.meter.softState(soft, soft.role === 'follower' && started.node.isQuiescent);
        log('info', `${soft.role} in term ${soft.term}, leader ${soft.leader ?? 'unknown'}`);
        this.streams.leaderChanged();
      },
      quiescence: (isQuiescent) => {
        log('debug', isQuiescent ? 'the cluster sleeps' : 'the cluster is awake');
      },
    });
    this.meter.usage.memberHints = () => started.membership.memberHints;
    this.#status = { kind: 'catchingUp', server: started };
    started.readiness.whenReady(() => {
      if (this.#status.kind !== 'catchingUp') return;
      const dispatcher = new Dispatcher(started, this);
      this.#status = { kind: 'running', server: started, dispatcher };
      this.streams.start(dispatcher, started.v2);
      if (this.#isWakeDue) void started.alarm();
    });
    // A member that is not ready in time closes the sockets that the previous instance left open.
    started.readiness.hold((reason) => reason !== null && this.streams.stop());
  }

  /** The member has applied its own removal, and ends the clients' streams. */
  #stopServing(): void {
    if (this.#status.kind !== 'running' && this.#status.kind !== 'catchingUp') return;
    const { server } = this.#status;
    this.#status = { kind: 'removed', reason: REMOVED, server };
    console.error(REMOVED);
    this.streams.stop();
  }

  /** A peer reports this member as removed: no quorum needs its vote, so it stops for good. */
  #removalReported(): void {
    const server = this.#server;
    // A member that was never admitted keeps its reason, and may join under another id.
    if (server === null) return;
    this.#stopServing();
    this.#join?.readmission.recordRemoval();
    this.#status = { kind: 'failed', reason: REMOVED, isRemoved: true };
    server.node.stop();
  }

  #fail(reason: string, isRemoved = false): void {
    this.#status = { kind: 'failed', reason, isRemoved };
    console.error(reason);
    // The platform refuses SQL for a while at a daily or a spending limit. Requests would keep this
    // instance in memory beyond that, so it makes way for one that tries again.
    if (this.sql.hasFailed)
      this.#timers.after(() => this.#ctx.abort(reason), limits.storageRetryMs);
  }

  /** After a broken invariant or a failed write, the object ends and restarts from its rows. */
  #stop(error: Error): void {
    const damage = recordDamage(this.sql, error);
    this.streams.stop();
    if (damage !== null) return this.#fail(damage);
    if (error instanceof StorageLossError) return this.#join?.readmission.recordLoss(error);
    console.error(`stopping: ${error.stack ?? error.message}`);
    this.#status = { kind: 'starting', reason: `stopped: ${error.message}` };
    this.#ctx.abort(error.message);
  }
}
