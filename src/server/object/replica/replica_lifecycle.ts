import type { CallContext, CallReply } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import { httpStatusOf } from '../../../shared/api/errors/error_body.ts';
import type {
  FeedOutcome,
  FeedRequest,
  Origin,
  Push,
  PushReply,
} from '../../../shared/api/feed.ts';
import type { Jurisdiction } from '../../../shared/api/placement/jurisdiction.ts';
import type { ReplicaPlace } from '../../../shared/api/placement/replicas.ts';
import type { StreamCall } from '../../../shared/api/stream_call.ts';
import { replicaLimits } from '../../../shared/config/reads/replicas.ts';
import { limits } from '../../../shared/config.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { within } from '../../member/feed/within.ts';
import type { ActiveTime } from '../../member/platform/active_time.ts';
import { hasDatabase } from '../../member/platform/object_name.ts';
import {
  Dispatcher,
  type Host,
  type Unavailable,
  unavailableReply,
} from '../../member/rpc/dispatch.ts';
import { type StreamEndpoint, unavailableStream } from '../../member/streams/stream_endpoint.ts';
import { ReplicaServer } from '../../replica/replica_server.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import type { MetricsRecorder } from '../meter/metrics_recorder.ts';
import type { ObjectPlatform } from '../platform/object_platform.ts';
import { ReplicaPlatform } from './replica_platform.ts';

/** The row that makes an object a replica of a cluster. */
const ORIGIN_ROW = 'origin';

/** The jurisdiction in which the object has found itself, before it took the first data. */
const JURISDICTION_ROW = 'jurisdiction';

const LOADING = 'the replica loads the data';

/** Decides how long the data of a replica stays. */
export interface Keeper {
  /** The alarm must ring by this time. */
  expiresMs(): number;
  /** The rows are about to be deleted. */
  wiping(): void;
}

interface Running {
  readonly server: ReplicaServer;
  readonly dispatcher: Dispatcher;
}

/**
 * A replica in its Durable Object. The first request makes it load a snapshot, and it has no rows
 * until a parent has responded. Whatever it cannot serve goes back to the gateway, which calls a
 * member. Its data can always be loaded again, so it deletes rows that it cannot use.
 */
export class ReplicaLifecycle implements Host {
  readonly place: ReplicaPlace;
  readonly meter: MetricsRecorder;
  readonly #platform: ObjectPlatform;
  readonly #replicaPlatform: ReplicaPlatform;
  readonly #streams: StreamEndpoint;
  readonly #keeper: Keeper;
  #running: Running | null = null;
  /** Why the last attempt to load has failed, and when. */
  #failure = { reason: LOADING, atMs: Number.NEGATIVE_INFINITY };
  #loading: Promise<void> | null = null;
  #wiping: Promise<void> = Promise.resolve();
  /** A load that began before the last wipe must not write rows. */
  #wipes = 0;

  constructor(
    place: ReplicaPlace,
    platform: ObjectPlatform,
    streams: StreamEndpoint,
    bindings: MemberBindings,
    keeper: Keeper,
  ) {
    this.place = place;
    this.meter = platform.meter;
    this.#platform = platform;
    this.#replicaPlatform = new ReplicaPlatform(place, platform, bindings);
    this.#streams = streams;
    this.#keeper = keeper;
  }

  get active(): ActiveTime {
    return this.meter.usage.active;
  }

  get instanceId(): string {
    return this.#replicaPlatform.instanceId;
  }

  /** Null while the object has no data. */
  get server(): ReplicaServer | null {
    return this.#running?.server ?? null;
  }

  get unavailable(): Unavailable | null {
    return this.server?.node.isLoading === false ? null : this.#refusal;
  }

  /** That of the cluster, which the replica need not have loaded. @throws Error */
  jurisdiction(): Promise<Jurisdiction | null> {
    const { sql } = this.#platform;
    const text = hasDatabase(sql) ? new MetaTable(sql).text(ORIGIN_ROW) : null;
    return this.#replicaPlatform.jurisdiction(text === null ? null : (JSON.parse(text) as Origin));
  }

  /** Continues from the rows and the sockets of an earlier instance. It never throws. */
  async open(): Promise<void> {
    const { sql } = this.#platform;
    try {
      if (!hasDatabase(sql)) return this.#streams.stop();
      const text = new MetaTable(sql).text(ORIGIN_ROW);
      if (text === null) throw new Error('the rows name no cluster');
      await this.#start(JSON.parse(text) as Origin);
    } catch (error) {
      await this.#failed(error);
    }
  }

  /** A member repeats a read that fails here, because it may know a later permission or token. */
  async call(path: string, body: string, context: CallContext): Promise<CallReply> {
    if (this.#running === null || this.unavailable !== null) {
      inBackground(this.#load());
      return unavailableReply(this.#refusal);
    }
    const reply = await this.#running.dispatcher.call(path, body, context);
    const isFinal = reply.status === 200 || reply.status === httpStatusOf(Code.resourceExhausted);
    return isFinal ? reply : { ...reply, retry: true };
  }

  /** Opens a stream, on a state that is recent enough to know the client's token. */
  async fetch(request: Request, call: StreamCall): Promise<Response> {
    const server = await this.#loaded();
    const { streamAgeMsMax, callTimeoutMs } = replicaLimits;
    const isRecent = server === null || server.node.ageMs < streamAgeMsMax;
    const error = isRecent
      ? null
      : await new Promise<EtcdError | null>((done) => server.node.barrier(callTimeoutMs, done));
    if (error) return unavailableStream({ kind: 'starting', reason: error.message });
    if (this.unavailable !== null) return unavailableStream(this.#refusal);
    return this.#streams.fetch(request, call);
  }

  async feed(request: FeedRequest): Promise<FeedOutcome> {
    const server = await this.#loaded();
    return server?.feed(request) ?? { kind: 'unavailable', reason: this.#refusal.reason };
  }

  async push(push: Push): Promise<PushReply> {
    if (this.server !== null) return this.server.push(push);
    // Rows that the storage refuses for a while may belong to a subscription.
    return { kind: this.#platform.sql.hasFailed ? 'unavailable' : 'ended' };
  }

  alarm(): void {
    this.meter.metrics.edge.alarms.inc();
    // The next instance needs the alarm, and the platform repeats one that fails.
    if (this.#platform.sql.hasFailed) throw new Error(this.#failure.reason);
    // The alarm may have rung early, for a call. The rows must still expire after a reset.
    this.server?.environment.setWakeup(null);
    this.server?.alarm();
  }

  /** Ends all streams, and deletes the rows and the alarm. A later request loads them again. */
  wipe(reason: string): Promise<void> {
    const server = this.server;
    this.#keeper.wiping();
    this.#running = null;
    this.#wipes++;
    this.#failure = { reason, atMs: this.#platform.nowMs() };
    server?.discard(reason);
    this.#streams.stop();
    this.meter.usage.unload();
    this.#wiping = this.#platform.ctx.storage.deleteAll();
    return this.#wiping;
  }

  unexpected(path: string, error: unknown): EtcdError {
    console.error(`${path}:`, error instanceof Error ? error.stack : error);
    return EtcdError.of('internal');
  }

  get #refusal(): Unavailable {
    return { kind: 'starting', reason: this.#loading ? LOADING : this.#failure.reason };
  }

  /** The server once it has a state; null if that takes long. */
  async #loaded(): Promise<ReplicaServer | null> {
    if (this.unavailable !== null) {
      await within({ setTimer: this.#platform.after }, replicaLimits.loadWaitMs, this.#load());
    }
    return this.unavailable === null ? this.server : null;
  }

  #load(): Promise<void> {
    const isPaused = this.#platform.nowMs() < this.#failure.atMs + replicaLimits.refusedMs;
    if (this.#loading !== null || isPaused) return this.#loading ?? Promise.resolve();
    this.#loading = this.#takeSnapshot()
      .catch((error: unknown) => {
        this.#failure = { reason: messageOf(error), atMs: this.#platform.nowMs() };
      })
      .finally(() => {
        this.#loading = null;
      });
    return this.#loading;
  }

  /** @throws Error */
  async #takeSnapshot(): Promise<void> {
    if (this.#running === null) {
      const wipes = this.#wipes;
      await this.#wiping;
      const origin = await this.#replicaPlatform.findOrigin();
      if (wipes === this.#wipes) await this.#start(origin);
    }
    const error = await new Promise((done) => {
      if (this.server === null) done(null);
      else this.server.node.barrier(Number.POSITIVE_INFINITY, done);
    });
    if (error && this.server !== null) throw error;
  }

  /** @throws Error if the settings allow no such replica, or its rows cannot be opened */
  async #start(origin: Origin): Promise<void> {
    const wipes = this.#wipes;
    const settings = await this.#replicaPlatform.settings(origin);
    if (wipes !== this.#wipes) return;
    const isCurrent = () => wipes === this.#wipes;
    const environment = await this.#replicaPlatform.environment(origin, settings, {
      setWakeup: (atMs) => {
        if (!isCurrent() || this.#platform.depth.isAlarmDue) return;
        const { setWakeup } = this.#platform.clocksAndTimers;
        setWakeup(Math.min(atMs ?? Number.POSITIVE_INFINITY, this.#keeper.expiresMs()));
      },
      hasSockets: () => this.#streams.socketCount > 0,
      handBack: () => void (isCurrent() && this.#handBack()),
      discard: (reason) => inBackground(isCurrent() ? this.wipe(reason) : null),
      fatal: (error) => inBackground(isCurrent() ? this.#failed(error) : null),
    });
    if (!isCurrent()) return;
    const meta = new MetaTable(this.#platform.sql);
    const { jurisdiction } = settings.config;
    if (meta.text(ORIGIN_ROW) === null) {
      if (jurisdiction !== null) meta.set(JURISDICTION_ROW, jurisdiction);
      meta.set(ORIGIN_ROW, JSON.stringify(origin));
      // The rows expire even if this instance ends before it has loaded all of them.
      environment.setWakeup(null);
    }
    if (meta.text(JURISDICTION_ROW) !== jurisdiction) {
      throw new Error('the replica may not be in the jurisdiction of its cluster');
    }
    this.meter.usage.load();
    const server = new ReplicaServer(environment);
    if (!isCurrent()) return;
    this.#running = { server, dispatcher: new Dispatcher(server, this) };
    this.#streams.start(this.#running.dispatcher, null);
  }

  #handBack(): void {
    this.#streams.stop();
    if (this.#running !== null) this.#streams.start(this.#running.dispatcher, null);
  }

  async #failed(error: unknown): Promise<void> {
    const reason = messageOf(error);
    console.error(`the replica stops: ${reason}`);
    if (!this.#platform.sql.hasFailed) return this.wipe(reason);
    // The platform refuses SQL for a while at a daily or a spending limit.
    this.#running = null;
    this.#failure = { reason, atMs: Number.POSITIVE_INFINITY };
    this.#streams.stop();
    this.#platform.restart(reason, limits.storageRetryMs);
  }
}
