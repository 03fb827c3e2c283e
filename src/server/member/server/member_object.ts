import { hasEnded } from '../../../shared/api/auth/admission.ts';
import type {
  RestoreStatus,
  RestoreStep,
  SnapshotReply,
} from '../../../shared/api/backup/restore_step.ts';
import type {
  Admission,
  BatchedCall,
  CallContext,
  CallReply,
  PlainReply,
} from '../../../shared/api/call.ts';
import type { ClusterReply, ClusterRequest } from '../../../shared/api/clusters/request.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { encodeError } from '../../../shared/api/errors/error_body.ts';
import type { FeedReply, FeedRequest, PushReply } from '../../../shared/api/feed.ts';
import { PROBE_PATH } from '../../../shared/api/limit_probes.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { decodeStreamCall } from '../../../shared/api/stream_call.ts';
import {
  type BasicCredentials,
  unavailableV2,
  type V2Call,
  type V2Reply,
} from '../../../shared/api/v2/v2_call.ts';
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
import { recordedUsage } from '../platform/usage_row.ts';
import { unavailableReply } from '../rpc/dispatch.ts';
import { unavailableStream } from '../streams/stream_endpoint.ts';
import { activityOf } from './activity.ts';
import type { EtcdServer } from './etcd_server.ts';
import { serveProbe } from './limit_probes.ts';
import { MemberLifecycle } from './member_lifecycle.ts';
import { type SettledStatus, stateOf } from './member_status.ts';
import type { ObjectPlatform } from './object_platform.ts';
import { ObjectRole, objectName } from './object_role.ts';
import { tryDecodeFrame } from './peer_handler.ts';
import { checkRoot, serveSleeping, serveStatus, usageReply } from './status_endpoints.ts';

const RANGE_PATH = '/v3/kv/range';

/**
 * The events of an object that is a member: RPC from the gateway, streams and frames of peers by
 * fetch, and WebSocket events. {@link MemberLifecycle} starts and stops the member.
 */
export class MemberObject extends ObjectRole {
  readonly #lifecycle: MemberLifecycle;
  readonly #env: MemberBindings;
  #cluster: NamedCluster | null = null;

  constructor(platform: ObjectPlatform, env: MemberBindings) {
    const lifecycle = new MemberLifecycle(platform, env);
    super(platform, lifecycle.streams);
    this.#lifecycle = lifecycle;
    this.#env = env;
  }

  protected start(): Promise<void> {
    const name = objectName(this.platform);
    const cluster = this.#named;
    this.#lifecycle.named = cluster;
    return this.#lifecycle.open(name, cluster ? cluster.start() : ownVariables(name, this.#env));
  }

  protected async wake(): Promise<void> {
    if (this.#lifecycle.hasDataToDrop) await this.reopen();
    if (!this.#cluster?.isUnfinished) return this.#lifecycle.alarm();
    await this.#change(this.#cluster, { kind: 'describe' });
  }

  /** The object's named cluster, also before the member has started; null if it is in none. */
  get #named(): NamedCluster | null {
    const lifecycle = this.#lifecycle;
    this.#cluster ??= NamedCluster.of(objectName(this.platform), {
      sql: this.platform.sql,
      storage: this.platform.ctx.storage,
      bindings: this.#env,
      call: (...call) => this.call(...call),
      server: () => lifecycle.server,
      successors: () => recordedSuccessors(this.platform.sql),
      unloadUsage: () => this.meter.usage.unload(),
      fedLocations: () => {
        return new UsageHistory(recordedUsage(this.platform.sql), Date.now()).replicas;
      },
      nowMs: () => Date.now(),
      sleep: (ms) => new Promise((resolve) => this.platform.schedule(resolve, ms)),
      restart: (reason) => {
        lifecycle.streams.stop();
        this.platform.restart(reason);
      },
    });
    return this.#cluster;
  }

  /** Creates, describes, changes or deletes the named cluster of this object. */
  async cluster(request: ClusterRequest): Promise<ClusterReply> {
    if (request.kind === 'describe') {
      const { usage } = this.meter;
      if (!this.isOpen && this.#named?.definition) usage.load();
      return this.#named?.describe(usage) ?? { outcome: 'absent' };
    }
    if (!this.isOpen) await this.open();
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
    if (reply.outcome === 'created') await this.reopen();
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
    const status = await this.#called(body.length);
    if (status.kind !== 'running') return unavailableReply(status);
    if (context.mayDefer) return status.batches.serveAlone([path, body, context]);
    const serve = () => status.dispatcher.call(path, body, context);
    return path === RANGE_PATH ? this.#read(status, !!context.freshness, serve) : serve();
  }

  async batch(calls: readonly BatchedCall[], isShared: boolean): Promise<CallReply> {
    const status = await this.#called();
    if (isShared) this.meter.metrics.edge.joinedRequests.value += calls.length - 1;
    if (status.kind !== 'running') return unavailableReply(status);
    if (calls[0]?.[0] !== RANGE_PATH) return status.batches.serve(calls);
    const needsClock = calls.some(([, , { freshness }]) => freshness);
    return this.#read(status, needsClock, async () => {
      const { unavailable } = this.#lifecycle;
      return unavailable ? unavailableReply(unavailable) : status.batches.serve(calls);
    });
  }

  async late(ticket: string): Promise<CallReply> {
    const settled = await this.#called();
    // A member that makes way for a move still finishes the writes that it has begun.
    const { status } = this.#lifecycle;
    if (status.kind === 'running') return status.batches.late(ticket);
    return settled.kind === 'running' ? settled.batches.late(ticket) : unavailableReply(settled);
  }

  /** Counts a call of the gateway. @returns the status once the member has caught up */
  #called(chars = 0): SettledStatus | Promise<SettledStatus> {
    this.platform.depth.received();
    const counted = () => {
      this.meter.metrics.edge.calls.inc();
      this.#lifecycle.active.touch();
      return this.#lifecycle.settled(chars);
    };
    return this.isOpen ? counted() : this.open().then(counted);
  }

  /** Other frequent calls wait for peers or the disk, and so yield to the event loop anyway. */
  async #read(
    { server }: { readonly server: EtcdServer },
    needsClock: boolean,
    serve: () => Promise<CallReply>,
  ): Promise<CallReply> {
    const startMs = server.membership.isSpread ? Date.now() : null;
    // The timer of the yield would hold the clock, which a read with a freshness needs.
    const early = needsClock ? serve() : null;
    const reply = await this.yielding(() => early ?? serve());
    return startMs === null ? reply : { ...reply, servedMs: Date.now() - startMs };
  }

  /** Serves a replica. */
  async feed(request: FeedRequest): Promise<FeedReply> {
    this.platform.depth.received(request.depth);
    if (!this.isOpen) await this.open();
    this.meter.metrics.edge.peerRequests.inc();
    const reply = await this.#lifecycle.feed(request);
    if (reply.kind === 'entries' && request.location) this.meter.usage.fed(request.location);
    return reply;
  }

  /** Only a replica has a parent. */
  async push(): Promise<PushReply> {
    return { kind: 'ended' };
  }

  /** Serves a request of the v2 API that does not wait for events. It never throws, like `call`. */
  async v2(call: V2Call, credentials: BasicCredentials, admission?: Admission): Promise<V2Reply> {
    const refusal = this.#refusal(admission);
    if (refusal !== null) {
      const { status, contentType, body } = refusal;
      return { status, headers: { 'Content-Type': contentType }, body, leader: null, retry: false };
    }
    if (!this.isOpen) await this.open();
    this.meter.metrics.edge.calls.inc();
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
      this.meter.sent(reply.body.length);
      return { ...reply, leader: server.leaderName, retry: false };
    } catch (error) {
      const { message } = this.#lifecycle.unexpected(`v2 ${call.kind}`, error);
      return unavailableV2(message, false);
    }
  }

  async inspect(path: string, query: string, caller?: CallContext): Promise<PlainReply> {
    if (path === PROBE_PATH) return serveProbe(query, this.platform.ctx.storage, this.#env);
    const { inspections, usageRequests } = this.meter.metrics.edge;
    (path === '/usage' ? usageRequests : inspections).inc();
    const isScrape = path === '/metrics' || path === '/usage';
    if (this.isOpen ? this.#lifecycle.status.kind === 'absent' : this.#named?.isFounded === false) {
      // An object that belongs to no cluster must not write rows.
      return { status: 404, contentType: 'text/plain; charset=utf-8', body: `${ABSENT}\n` };
    }
    const refusal = this.#refusal(caller?.admission);
    if (refusal !== null) return refusal;
    const successors = isScrape ? recordedSuccessors(this.platform.sql) : null;
    if (successors !== null) return { ...unhealthyReply('/health', REMOVED), members: successors };
    if (path === '/usage') return usageReply(this.meter, await this.#activity());
    if (!this.isOpen) {
      if (isScrape) return serveSleeping(this.meter);
      await this.open();
    }
    const status = isScrape ? this.#lifecycle.status : await this.#lifecycle.settled();
    const server = 'server' in status && status.kind !== 'removed' ? status.server : null;
    const reason = 'reason' in status ? status.reason : '';
    const instead = 'reason' in status && status.members && { members: status.members };
    if (path === '/root') return { ...(await checkRoot(server, caller)), ...instead };
    const reply = await serveStatus(path, query, server, reason, this.meter);
    return server === null ? { ...reply, state: stateOf(status), ...instead } : reply;
  }

  async #activity(): Promise<Activity> {
    const { status, streams } = this.#lifecycle;
    if (!this.isOpen) this.meter.usage.load();
    const isRunning = this.isOpen && 'server' in status;
    const activity = isRunning ? activityOf(status.server, streams) : ASLEEP;
    return activity.isAwake
      ? activity
      : { ...activity, wakesAtMs: await this.platform.ctx.storage.getAlarm() };
  }

  async raft(body: ArrayBuffer): Promise<ArrayBuffer> {
    if (!this.isOpen) await this.open();
    const reply = await this.#handleFrame(new Uint8Array(body), 'request');
    return reply.buffer as ArrayBuffer;
  }

  /**
   * Clients' streams, which the gateway forwards, and frames of peers. A peer of the same
   * deployment uses the object's stub, any other one the gateway's authenticated route.
   */
  async fetch(request: Request): Promise<Response> {
    if (!this.isOpen) await this.open();
    if (new URL(request.url).pathname === PEER_PATH) return this.#exchange(request);
    const call = decodeStreamCall(request);
    if (call === null) return new Response('Not Found\n', { status: 404 });
    const refusal = call.delivery === 'keys' ? this.#refusal(call.context.admission) : null;
    if (refusal !== null) return new Response(refusal.body, { status: refusal.status });
    const status = await this.#lifecycle.settled();
    if (status.kind !== 'running') return unavailableStream(status);
    if (methodOf(call.path)?.kind === 'unary') this.meter.metrics.edge.calls.inc();
    return this.#lifecycle.streams.fetch(request, call);
  }

  /** A snapshot of all that the member has stored, which the gateway has authorized. */
  async snapshot(): Promise<SnapshotReply> {
    if (!this.isOpen) await this.open();
    return this.#lifecycle.data.snapshot();
  }

  /** Takes a step of a restore in place, which the gateway has authorized. */
  async restoreInPlace(step: RestoreStep): Promise<RestoreStatus> {
    if (!this.isOpen) await this.open();
    return this.#lifecycle.data.restoreInPlace(step);
  }

  /** A client has closed its WebSocket. @param code null if the connection broke */
  async closed(socket: WebSocket, code: number | null): Promise<void> {
    if (!this.isOpen) await this.open();
    this.#lifecycle.socketClosed(socket, code);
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
    const { peerFrames, peerRequests } = this.meter.metrics.edge;
    (transport === 'socket' ? peerFrames : peerRequests).inc();
    this.#lifecycle.active.touch();
    const frame = tryDecodeFrame(bytes);
    const reply = await this.#lifecycle.handleFrame(frame);
    const replyBytes = encodeReply(reply);
    if (typeof frame !== 'string') {
      const isAccepted = reply.status === 'ok' || reply.status === 'starting';
      const { memberId } = frame.sender;
      this.meter.answeredPeer(memberId, bytes.length, replyBytes.length, isAccepted);
    }
    return replyBytes;
  }
}
