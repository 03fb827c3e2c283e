import { backupOwner } from '../../../shared/api/backup/backup.ts';
import { type Jurisdiction, objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { microtask } from '../../../shared/lib/microtask.ts';
import type { Fetch } from '../../member/bootstrap/http_body.ts';
import type { JoinEnvironment } from '../../member/bootstrap/join_environment.ts';
import { boundResolver } from '../../member/bootstrap/resolver.ts';
import type { DatabaseLimit, MemberEnvironment, SocketPings } from '../../member/environment.ts';
import type { EtcdServer } from '../../member/etcd_server.ts';
import { decodeHeldRecord, nextAlarmMs } from '../../member/lease/held_record.ts';
import type { JoinedMember } from '../../member/membership/join.ts';
import { connectPeer } from '../../member/peers/peer_set.ts';
import { CallDepth } from '../../member/platform/call_depth.ts';
import { databaseClock } from '../../member/platform/database_clock.ts';
import { logger } from '../../member/platform/logger.ts';
import { hasDatabase } from '../../member/platform/object_name.ts';
import { cryptoRandom, monotonicClock } from '../../member/platform/platform.ts';
import { slicePauseMs } from '../../member/platform/slice_pause.ts';
import { type Schedule, Timers } from '../../member/platform/timers.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import type { MemberConfig } from '../../settings/member_config.ts';
import type { SignedTokens } from '../../settings/signed_tokens.ts';
import type { ProbeHost } from '../../storage/database_probe.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import { Sql, type SqlBackend } from '../../storage/sql.ts';
import type { SqlDisk } from '../../storage/sql_disk.ts';
import type { Founding } from '../clusters/founding.ts';
import { directoryDowngrades } from '../clusters/other_cluster.ts';
import { instrumented } from '../meter/instrumented_disk.ts';
import { MetricsRecorder } from '../meter/metrics_recorder.ts';
import { ConditionLog } from './condition_log.ts';
import { MemberAlarm } from './member_alarm.ts';

/** How long an instance that ends on request waits, so that its response can leave. */
const RESPONSE_MS = 50;

/** What a member starts with. */
export interface OpenData {
  readonly settings: MemberConfig;
  readonly bindings: MemberBindings;
  readonly disk: SqlDisk;
  readonly limit?: DatabaseLimit | undefined;
  readonly signedTokens: SignedTokens | null;
}

/** The member of this instance of the object, as timers and peers reach it. */
export interface Instance {
  /** Null before the member takes part in the cluster, and after it has stopped. */
  readonly server: EtcdServer | null;
  readonly named: MemberEnvironment['named'] | null;
  readonly sockets: SocketPings;
  readonly founding: Pick<Founding, 'enrol' | 'report'> | null;
  onBackup(isNewBucket: boolean): void;
  wait(reason: string): void;
  fail(reason: string, isRemoved?: boolean): void;
  stopServing(): void;
  removalReported(successor: string | null): void;
  stop(error: Error): void;
}

/** The storage, timers, alarm and links of a Durable Object, in the forms that a member uses. */
export class ObjectPlatform {
  readonly ctx: DurableObjectState;
  readonly nowMs = monotonicClock();
  readonly sql: Sql;
  readonly meter: MetricsRecorder;
  readonly after = (callback: () => void, ms: number) => this.#timers.after(callback, ms);
  readonly nextSlice = (callback: () => void, restMs?: number) => {
    // A reading of its own, because an earlier one in this event is from before the slice.
    const lagMs = databaseClock(this.sql)() - Date.now();
    // The alarm wakes the cluster, whose tasks set the next one.
    if (++this.#slices % limits.slicesPerAlarm === 0) inBackground(this.alarm.set(Date.now()));
    this.after(callback, slicePauseMs(lagMs, restMs));
  };
  /** In a busy object `Date.now()` can lag by seconds, although its timers are punctual. */
  readonly trustedNowMs = () => {
    const nowMs = this.#timers.trustedNowMs();
    return nowMs === null ? null : nowMs + Math.max(0, this.#databaseClockMs() - Date.now());
  };
  readonly #databaseClockMs: () => number;
  readonly schedule: Schedule = (callback, ms) => this.#timers.schedule(callback, ms);
  /** Resolves when everything written so far is durable. */
  readonly sync = () => this.ctx.storage.sync();
  readonly depth = new CallDepth(() => inBackground(this.alarm.set(Date.now())));
  readonly #timers: Timers;
  readonly alarm: MemberAlarm;
  #slices = 0;

  constructor(ctx: DurableObjectState) {
    this.ctx = ctx;
    this.sql = new Sql(ctx.storage.sql as unknown as SqlBackend);
    this.#databaseClockMs = databaseClock(this.sql);
    this.alarm = new MemberAlarm(ctx.storage, this.sql.counters);
    this.meter = new MetricsRecorder(this.sql, this.nowMs, undefined, (work) =>
      this.schedule(work, 0),
    );
    this.#timers = new Timers(this.nowMs, this.meter.usage.active);
  }

  get probeHost(): ProbeHost {
    // After a timer that counts as active time the meter would save its row, in a full database.
    const sleep = (ms: number) => new Promise<void>((resolve) => this.schedule(resolve, ms));
    return { sql: this.sql, storage: this.ctx.storage, sleep, wallClockMs: () => Date.now() };
  }

  /** Ends this instance, by default once the response is sent. The platform starts the next one. */
  restart(reason: string, afterMs = RESPONSE_MS): void {
    // Not a timer that counts as active time, whose end would write to the storage afterwards.
    this.schedule(() => this.ctx.abort(reason), afterMs);
  }

  /**
   * Sets the alarm again if it has rung only to check the sockets that hold leases, and all of them
   * have pinged. This takes two rows; a start and a wake would take several times as many.
   * @returns false if the member must handle the alarm
   */
  async sleepOn(sockets: SocketPings): Promise<boolean> {
    const row = hasDatabase(this.sql) ? new MetaTable(this.sql).bytes('heldLeases') : null;
    const atMs = nextAlarmMs(decodeHeldRecord(row), sockets);
    if (atMs <= Date.now()) return false;
    await this.alarm.set(atMs);
    this.meter.metrics.edge.alarms.inc();
    this.meter.usage.load();
    this.meter.usage.save();
    return true;
  }

  #timed(fetcher: { fetch(url: string, init: RequestInit): Promise<Response> }): Fetch {
    return (url, init, ms) =>
      fetcher.fetch(url, { ...init, signal: this.#timers.timeoutSignal(ms) });
  }

  /** What members and replicas use alike. */
  get clocksAndTimers() {
    return {
      nowMs: this.nowMs,
      wallClockMs: () => Date.now(),
      databaseClockMs: this.#databaseClockMs,
      trustedNowMs: this.trustedNowMs,
      prng: cryptoRandom(),
      setTimer: this.after,
      nextSlice: this.nextSlice,
      setWakeup: (atMs: number | null) => inBackground(this.alarm.set(atMs)),
      soon: microtask,
      defer: (callback: () => void) => this.#timers.defer(callback),
    };
  }

  /** A replica that has subscribed exists, so the call needs no location. */
  pushes(
    { MEMBER }: MemberBindings,
    jurisdiction: Jurisdiction | null,
  ): NonNullable<MemberEnvironment['push']> {
    return async (replica, push) => {
      const stub = objectsIn(MEMBER, jurisdiction).getByName(replica);
      return stub.push({ ...push, depth: this.depth.current });
    };
  }

  /** What a member uses before it runs. */
  joinEnvironment(
    { settings, bindings, disk: { meta, state } }: OpenData,
    member: Instance,
  ): JoinEnvironment {
    const log = logger(settings, (line) => this.meter.usage.logged(line));
    const conditions = new ConditionLog(log, this.nowMs);
    const { after } = this;
    const mayUsePieces = () => member.server?.machine.supports('framePieces') ?? false;
    return {
      settings,
      meta,
      state,
      log,
      resolver: boundResolver(bindings.RESOLVER && this.#timed(bindings.RESOLVER)),
      fetch: this.#timed(globalThis),
      discoveryFetch: bindings.DISCOVERY && this.#timed(bindings.DISCOVERY),
      connect: (peer) =>
        connectPeer(peer, settings, bindings, after, mayUsePieces, () => this.depth.current),
      nowMs: this.nowMs,
      sleep: (ms) => this.#timers.sleep(ms),
      sync: this.sync,
      onIdentity: (identity) => this.meter.configure(settings, identity, log),
      enrol: async (identity) => member.founding?.enrol(identity),
      reportWaiting: (reason) => {
        if (member.server !== null) return;
        member.wait(reason);
        conditions.report(reason);
      },
      reportFailure: (reason, isRemoved) => member.fail(reason, isRemoved),
      restart: (reason) => this.ctx.abort(reason),
      peerEvents: {
        after,
        nextSlice: this.nextSlice,
        received: (messages) => member.server?.node.receiveReplies(messages),
        unreachable: (peer, withProposals) => member.server?.node.unreachable(peer, withProposals),
        snapshotStatus: (to, source, ok, refusal) => {
          if (ok) log('info', `a snapshot of index ${source.meta.index} has reached ${to}`);
          member.server?.node.snapshotStatus(to, source, ok, refusal);
        },
        exchanged: (peer, sent, got, ms) => this.meter.exchanged(peer, sent, got, ms),
        failed: (peer, reason, isRefusal) => {
          this.meter.exchangeFailed(peer);
          if (isRefusal) conditions.report(`peer ${peer}: ${reason}`);
          else log('debug', `peer ${peer}: ${reason}`);
        },
        removed: (successor) => member.removalReported(successor),
      },
    };
  }

  /** What a running member uses. */
  memberEnvironment(
    { settings, bindings, disk, limit, signedTokens }: OpenData,
    { identity, peers }: JoinedMember,
    log: JoinEnvironment['log'],
    member: Instance,
  ): MemberEnvironment {
    return {
      config: settings,
      identity,
      disk: instrumented(disk, this.meter.metrics.disk, this.meter.installing, this.nowMs),
      databaseLimit: limit,
      links: peers.links,
      peers,
      left: () => member.stopServing(),
      ...(member.named && { named: member.named }),
      ...directoryDowngrades(bindings, settings, (ms) => this.#timers.sleep(ms)),
      sockets: member.sockets,
      ...this.clocksAndTimers,
      push: this.pushes(bindings, settings.jurisdiction),
      peerStats: this.meter.peerStats,
      signedTokens,
      backupBucket: this.meter.usage.metered(bindings.BACKUPS),
      backupOwner: (jurisdiction) => backupOwner(bindings.MEMBER, jurisdiction),
      onBackup: (isNewBucket) => member.onBackup(isNewBucket),
      onMembers: (members) => inBackground(member.founding?.report(identity, members)),
      setAlarm: (atMs) =>
        this.#timers.set(atMs, () => {
          if (atMs !== null) this.meter.rang(atMs);
          member.server?.node.tick();
        }),
      log,
      fatal: (error) => member.stop(error),
    };
  }
}
