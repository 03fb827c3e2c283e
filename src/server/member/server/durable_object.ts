import { DurableObject } from 'cloudflare:workers';
import { hasEnded } from '../../../shared/api/auth/admission.ts';
import type {
  RestoreStatus,
  RestoreStep,
  SnapshotReply,
} from '../../../shared/api/backup/restore_step.ts';
import {
  type Admission,
  type CallContext,
  type CallReply,
  LATE_PATH,
  type MemberRpc,
  type PlainReply,
} from '../../../shared/api/call.ts';
import type { ClusterReply, ClusterRequest } from '../../../shared/api/clusters/request.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import type { FeedReply, FeedRequest, FeedRpc, Push, PushReply } from '../../../shared/api/feed.ts';
import { PROBE_PATH } from '../../../shared/api/limit_probes.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { replicaOf } from '../../../shared/api/placement/replicas.ts';
import type { PoolReply, PoolRequest } from '../../../shared/api/replica_pool.ts';
import { decodeStreamCall } from '../../../shared/api/stream_call.ts';
import {
  type BasicCredentials,
  unavailableV2,
  type V2Call,
  type V2Reply,
} from '../../../shared/api/v2/v2_call.ts';
import { must } from '../../../shared/lib/assert.ts';
import { type Activity, ASLEEP } from '../../../shared/metrics/activity.ts';
import { unhealthyReply } from '../../../shared/metrics/health.ts';
import { UsageHistory } from '../../../shared/metrics/usage.ts';
import { encodeReply } from '../../transport/frame.ts';
import { PEER_PATH } from '../../transport/peer_link.ts';
import { serveSocket } from '../../transport/peer_socket.ts';
import { ownVariables } from '../clusters/cluster_variables.ts';
import { ABSENT, NamedCluster } from '../clusters/named_cluster.ts';
import type { MemberBindings } from '../config/bindings.ts';
import { recordedSuccessors } from '../membership/forwarding.ts';
import { REMOVED } from '../membership/peer_identity.ts';
import { EventLoopYield } from '../platform/event_loop_yield.ts';
import { recordedName } from '../platform/object_name.ts';
import { recordedUsage } from '../platform/usage_row.ts';
import { unavailableReply } from '../rpc/dispatch.ts';
import { unavailableStream } from '../streams/stream_endpoint.ts';
import { activityOf } from './activity.ts';
import { serveProbe } from './limit_probes.ts';
import { MemberLifecycle } from './member_lifecycle.ts';
import { stateOf } from './member_status.ts';
import type { MetricsRecorder } from './metrics_recorder.ts';
import { tryDecodeFrame } from './peer_handler.ts';
import { PooledReplica } from './pooled_replica.ts';
import { checkRoot, serveSleeping, serveStatus, usageReply } from './status_endpoints.ts';

/**
 * A member of the cluster as a Durable Object. It serves RPC from the gateway, streams and frames
 * of peers by fetch, and WebSocket events; {@link MemberLifecycle} starts and stops the member.
 * An object with the name of a replica runs a {@link PooledReplica} instead.
 */
export class EtcdMember extends DurableObject<MemberBindings> implements MemberRpc, FeedRpc {
  readonly #lifecycle: MemberLifecycle;
  readonly #meter: MetricsRecorder;
  #cluster: NamedCluster | null = null;
  #replica: PooledReplica | null = null;
  #opening: Promise<void> | null = null;
  #isOpen = false;
  readonly #eventLoopYield = new EventLoopYield((callback) => {
    this.#lifecycle.platform.schedule(callback, 0);
  });

  constructor(ctx: DurableObjectState, env: MemberBindings) {
    super(ctx, env);
    this.#lifecycle = new MemberLifecycle(ctx, env);
    this.#meter = this.#lifecycle.meter;
    // The platform responds to pings itself, so they do not wake a sleeping object.
    ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair('ping', 'pong'));
  }

  /**
   * Starts the member before its first event. Only a scrape of the metrics does not need it, and
   * each start writes rows.
   */
  #open(): Promise<void> {
    this.#opening ??= this.ctx.blockConcurrencyWhile(async () => {
      await (this.#findReplica()?.lifecycle.open() ?? this.#openMember());
      this.#isOpen = true;
    });
    return this.#opening;
  }

  /** The object's replica, also before it has started; null if it is a member. */
  #findReplica(): PooledReplica | null {
    const place = replicaOf(this.#name);
    const { platform, streams } = this.#lifecycle;
    this.#replica ??= place && new PooledReplica(place, platform, streams, this.env);
    return this.#replica;
  }

  #openMember(): Promise<void> {
    const cluster = this.#named;
    this.#lifecycle.named = cluster;
    const variables = cluster ? cluster.start() : ownVariables(this.#name, this.env);
    return this.#lifecycle.open(this.#name, variables);
  }

  get #name(): string {
    return this.ctx.id.name ?? recordedName(this.#lifecycle.platform.sql);
  }

  /** The object's named cluster, also before the member has started; null if it is in none. */
  get #named(): NamedCluster | null {
    const lifecycle = this.#lifecycle;
    this.#cluster ??= NamedCluster.of(this.#name, {
      sql: lifecycle.platform.sql,
      storage: this.ctx.storage,
      bindings: this.env,
      call: (...call) => this.call(...call),
      server: () => lifecycle.server,
      successors: () => recordedSuccessors(lifecycle.platform.sql),
      fedLocations: () => {
        return new UsageHistory(recordedUsage(lifecycle.platform.sql), Date.now()).replicas;
      },
      nowMs: () => Date.now(),
      sleep: (ms) => new Promise((resolve) => lifecycle.platform.schedule(resolve, ms)),
      restart: (reason) => {
        lifecycle.streams.stop();
        lifecycle.platform.restart(reason);
      },
    });
    return this.#cluster;
  }

  /** Creates, describes, changes or deletes the named cluster of this object. */
  async cluster(request: ClusterRequest): Promise<ClusterReply> {
    if (request.kind === 'describe') {
      const { usage } = this.#meter;
      if (!this.#isOpen && this.#named?.definition) usage.load();
      return this.#named?.describe(usage) ?? { outcome: 'absent' };
    }
    if (!this.#isOpen) await this.#open();
    return this.#cluster ? this.#change(this.#cluster, request) : { outcome: 'absent' };
  }

  async #change(cluster: NamedCluster, request: ClusterRequest): Promise<ClusterReply> {
    const { forwarding, directory } = this.#lifecycle;
    // The first member still decides about the cluster after a move has removed it.
    const list =
      forwarding && request.kind === 'changeLimits' ? await forwarding.search() : directory;
    if (forwarding && request.kind === 'changeLimits' && list === null) {
      return { outcome: 'failed', reason: 'no member responds' };
    }
    const names = (list?.members ?? []).map(({ name }) => name);
    const reply = await cluster.handle(request, names);
    if (reply.outcome === 'created') {
      this.#opening = null;
      await this.#open();
    }
    return reply;
  }

  /** Checks an admission where no method of v3 does. @returns the error for one that has ended */
  #refusal(admission: Admission | undefined): PlainReply | null {
    if (
      admission === undefined ||
      !hasEnded(admission, this.#named?.definition ?? null, Date.now())
    )
      return null;
    return { contentType: 'application/json', ...encodeError(EtcdError.of('invalidAuthToken')) };
  }

  /** Serves a unary call. It never throws: an error would lose its type between objects. */
  async call(path: string, body: string, context: CallContext): Promise<CallReply> {
    this.#lifecycle.platform.depth.received();
    if (!this.#isOpen) await this.#open();
    const { batch } = context;
    this.#meter.metrics.edge.calls.inc();
    if (batch && context.isShared)
      this.#meter.metrics.edge.joinedRequests.value += batch.length - 1;
    if (this.#replica) return this.#yielding(this.#replica.call(path, body, context));
    this.#lifecycle.active.touch();
    // A member that makes way for a move still finishes the writes that it has begun.
    const { status: own } = this.#lifecycle;
    const isBegun = path === LATE_PATH && own.kind === 'running';
    const status = isBegun ? own : await this.#lifecycle.settled(body.length);
    if (status.kind !== 'running') return unavailableReply(status);
    // Other frequent calls wait for peers or the disk, and so yield to the event loop anyway.
    const isRange = (batch?.[0]?.[0] ?? path) === '/v3/kv/range';
    if (!isRange) return status.dispatcher.call(path, body, context);
    const startMs = status.server.membership.isSpread ? Date.now() : null;
    try {
      // The timer of the yield would hold the clock, which a read with a freshness needs.
      const needsClock = context.freshness ?? batch?.find(([, , own]) => own.freshness);
      const early = needsClock && status.dispatcher.call(path, body, context);
      await this.#eventLoopYield.begin();
      const reply = await (early ?? status.dispatcher.call(path, body, context));
      return startMs === null ? reply : { ...reply, servedMs: Date.now() - startMs };
    } finally {
      this.#eventLoopYield.end();
    }
  }

  /** A replica under load must still receive the responses of its parent. */
  async #yielding(reply: Promise<CallReply>): Promise<CallReply> {
    try {
      await this.#eventLoopYield.begin();
      return await reply;
    } finally {
      this.#eventLoopYield.end();
    }
  }

  /** Serves a replica. */
  async feed(request: FeedRequest): Promise<FeedReply> {
    this.#lifecycle.platform.depth.received(request.depth);
    if (!this.#isOpen) await this.#open();
    this.#meter.metrics.edge.peerRequests.inc();
    if (this.#replica) return this.#replica.lifecycle.feed(request);
    const reply = await this.#lifecycle.feed(request);
    if (reply.kind === 'entries' && request.location) this.#meter.usage.fed(request.location);
    return reply;
  }

  /** Delivers entries of its parent to a replica. */
  async push(push: Push): Promise<PushReply> {
    this.#lifecycle.platform.depth.received(push.depth);
    if (!this.#isOpen) await this.#open();
    this.#meter.metrics.edge.peerRequests.inc();
    return this.#replica?.lifecycle.push(push) ?? { kind: 'ended' };
  }

  /** Serves a request of the v2 API that does not wait for events. It never throws, like `call`. */
  async v2(call: V2Call, credentials: BasicCredentials, admission?: Admission): Promise<V2Reply> {
    const refusal = this.#refusal(admission);
    if (refusal !== null) {
      const { status, contentType, body } = refusal;
      return { status, headers: { 'Content-Type': contentType }, body, leader: null, retry: false };
    }
    if (!this.#isOpen) await this.#open();
    this.#meter.metrics.edge.calls.inc();
    const status = await this.#lifecycle.settled();
    if (status.kind !== 'running') {
      const { kind, reason, members } = status;
      return { ...unavailableV2(reason), isAbsent: kind === 'absent', ...(members && { members }) };
    }
    const { server } = status;
    if (!server.v2) return unavailableV2('this build has no v2 API', false);
    try {
      await server.wake();
      const reply = await server.v2.call(call, credentials, admission);
      this.#meter.sent(reply.body.length);
      return { ...reply, leader: server.leaderName, retry: false };
    } catch (error) {
      const { message } = this.#lifecycle.unexpected(`v2 ${call.kind}`, error);
      return unavailableV2(message, false);
    }
  }

  async inspect(path: string, query: string, caller?: CallContext): Promise<PlainReply> {
    if (path === PROBE_PATH) return serveProbe(query, this.ctx.storage, this.env);
    const { inspections, usageRequests } = this.#meter.metrics.edge;
    (path === '/usage' ? usageRequests : inspections).inc();
    const isScrape = path === '/metrics' || path === '/usage';
    if (
      this.#isOpen ? this.#lifecycle.status.kind === 'absent' : this.#named?.isFounded === false
    ) {
      // An object that belongs to no cluster must not write rows.
      return { status: 404, contentType: 'text/plain; charset=utf-8', body: `${ABSENT}\n` };
    }
    const refusal = this.#refusal(caller?.admission);
    if (refusal !== null) return refusal;
    const successors = isScrape ? recordedSuccessors(this.#lifecycle.platform.sql) : null;
    if (successors !== null) return { ...unhealthyReply('/health', REMOVED), members: successors };
    if (path === '/usage') return usageReply(this.#meter, await this.#activity());
    if (!this.#isOpen) {
      if (isScrape) return serveSleeping(this.#meter);
      await this.#open();
    }
    const status = isScrape ? this.#lifecycle.status : await this.#lifecycle.settled();
    const server = 'server' in status && status.kind !== 'removed' ? status.server : null;
    const reason = 'reason' in status ? status.reason : '';
    const instead = 'reason' in status && status.members && { members: status.members };
    if (path === '/root') return { ...(await checkRoot(server, caller)), ...instead };
    const reply = await serveStatus(path, query, server, reason, this.#meter);
    return server === null ? { ...reply, state: stateOf(status), ...instead } : reply;
  }

  async #activity(): Promise<Activity> {
    const { status, streams } = this.#lifecycle;
    if (!this.#isOpen) this.#meter.usage.load();
    const isRunning = this.#isOpen && 'server' in status;
    const activity = isRunning ? activityOf(status.server, streams) : ASLEEP;
    return activity.isAwake
      ? activity
      : { ...activity, wakesAtMs: await this.ctx.storage.getAlarm() };
  }

  async raft(body: ArrayBuffer): Promise<ArrayBuffer> {
    if (!this.#isOpen) await this.#open();
    const reply = await this.#handleFrame(new Uint8Array(body), 'request');
    return reply.buffer as ArrayBuffer;
  }

  /**
   * Clients' streams, which the gateway forwards, and frames of peers. A peer of the same
   * deployment uses the object's stub, any other one the gateway's authenticated route.
   */
  override async fetch(request: Request): Promise<Response> {
    if (!this.#isOpen) await this.#open();
    if (new URL(request.url).pathname === PEER_PATH) return this.#exchange(request);
    const call = decodeStreamCall(request);
    if (call === null) return new Response('Not Found\n', { status: 404 });
    if (this.#replica) return this.#replica.fetch(request, call);
    const refusal = call.delivery === 'keys' ? this.#refusal(call.context.admission) : null;
    if (refusal !== null) return new Response(refusal.body, { status: refusal.status });
    const status = await this.#lifecycle.settled();
    if (status.kind !== 'running') return unavailableStream(status);
    if (methodOf(call.path)?.kind === 'unary') this.#meter.metrics.edge.calls.inc();
    return this.#lifecycle.streams.fetch(request, call);
  }

  /** Serves the first replica of a location, the others there, or the gateway. It starts none. */
  async pool(request: PoolRequest): Promise<PoolReply> {
    this.#meter.metrics.edge.usageRequests.inc();
    return must(this.#findReplica(), 'only a replica belongs to a pool').pool(request);
  }

  /** A snapshot of all that the member has stored, which the gateway has authorized. */
  async snapshot(): Promise<SnapshotReply> {
    if (!this.#isOpen) await this.#open();
    return this.#lifecycle.data.snapshot();
  }

  /** Takes a step of a restore in place, which the gateway has authorized. */
  async restoreInPlace(step: RestoreStep): Promise<RestoreStatus> {
    if (!this.#isOpen) await this.#open();
    return this.#lifecycle.data.restoreInPlace(step);
  }

  /** A message on a client's WebSocket, which the platform keeps open while the object sleeps. */
  override webSocketMessage(
    socket: WebSocket,
    message: string | ArrayBuffer,
  ): void | Promise<void> {
    if (!this.#isOpen) return this.#open().then(() => this.webSocketMessage(socket, message));
    this.#meter.metrics.edge.streamFrames.inc();
    this.#lifecycle.active.touch();
    this.#lifecycle.streams.received(socket, message);
  }

  override async webSocketClose(socket: WebSocket, code: number): Promise<void> {
    if (!this.#isOpen) await this.#open();
    this.#lifecycle.socketClosed(socket, code);
  }

  override async webSocketError(socket: WebSocket): Promise<void> {
    if (!this.#isOpen) await this.#open();
    this.#lifecycle.socketClosed(socket, null);
  }

  override async alarm(): Promise<void> {
    this.#lifecycle.platform.depth.received();
    if (await this.#lifecycle.platform.sleepOn(this.#lifecycle.sockets)) return;
    if (!this.#isOpen) await this.#open();
    if (this.#replica) return this.#replica.alarm();
    if (this.#lifecycle.hasDataToDrop) {
      this.#opening = null;
      await this.#open();
    }
    if (!this.#cluster?.isUnfinished) return this.#lifecycle.alarm();
    await this.#change(this.#cluster, { kind: 'describe' });
  }

  async #exchange(request: Request): Promise<Response> {
    if (request.headers.get('upgrade') === 'websocket') return this.#upgrade();
    if (request.method !== 'POST') return new Response('Method Not Allowed\n', { status: 405 });
    const body = new Uint8Array(await request.arrayBuffer());
    const reply = await this.#handleFrame(body, 'request');
    return new Response(reply, { headers: { 'content-type': 'application/cbor' } });
  }

  /** Opens a peer's WebSocket, which carries the same frames as POST. */
  #upgrade(): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    const { active } = this.#lifecycle;
    let isOpen = true;
    const closed = () => {
      if (isOpen) active.end();
      isOpen = false;
    };
    active.begin();
    server.addEventListener('close', closed);
    server.addEventListener('error', closed);
    serveSocket(server, (body) => this.#handleFrame(body, 'socket'));
    return new Response(null, { status: 101, webSocket: client });
  }

  /** Handles a frame of a peer. @returns the frame that responds to it */
  async #handleFrame(bytes: Uint8Array, transport: 'request' | 'socket'): Promise<Uint8Array> {
    const { peerFrames, peerRequests } = this.#meter.metrics.edge;
    (transport === 'socket' ? peerFrames : peerRequests).inc();
    this.#lifecycle.active.touch();
    const frame = tryDecodeFrame(bytes);
    const reply = await this.#lifecycle.handleFrame(frame);
    const replyBytes = encodeReply(reply);
    if (typeof frame !== 'string') {
      const isAccepted = reply.status === 'ok' || reply.status === 'starting';
      const { memberId } = frame.sender;
      this.#meter.answeredPeer(memberId, bytes.length, replyBytes.length, isAccepted);
    }
    return replyBytes;
  }
}
