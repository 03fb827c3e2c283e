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
import {
  askRecord,
  initialClusterOf,
  RECORD_OBJECT,
  RECORD_PATH,
} from '../../../shared/api/clusters/deployment_record.ts';
import type { ClusterReply, ClusterRequest } from '../../../shared/api/clusters/request.ts';
import type { FeedReply, FeedRequest, PushReply } from '../../../shared/api/feed.ts';
import { methodOf } from '../../../shared/api/methods.ts';
import { objectsIn } from '../../../shared/api/placement/jurisdiction.ts';
import type { MemberHint } from '../../../shared/api/placement/member_hint.ts';
import { decodeStreamCall } from '../../../shared/api/stream_call.ts';
import {
  type BasicCredentials,
  unavailableV2,
  type V2Call,
  type V2Reply,
} from '../../../shared/api/v2/v2_call.ts';
import { FEATURE_LEVEL } from '../../../shared/config/features.ts';
import { inBackground } from '../../../shared/lib/background.ts';
import { messageOf } from '../../../shared/lib/error.ts';
import { unhealthyReply } from '../../../shared/metrics/health.ts';
import type { EtcdServer } from '../../member/etcd_server.ts';
import { peerOf } from '../../member/membership/forwarding.ts';
import { hasDatabase } from '../../member/platform/object_name.ts';
import { unavailableReply } from '../../member/rpc/dispatch.ts';
import { answerClose } from '../../member/streams/client_sockets.ts';
import { unavailableStream } from '../../member/streams/stream_endpoint.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { MetaTable } from '../../storage/meta_table.ts';
import { PEER_PATH } from '../../transport/peer_link.ts';
import { jurisdictionOf, ownVariables } from '../clusters/cluster_variables.ts';
import { askDeploymentLevel } from '../clusters/deployment_level.ts';
import { type Decision, Founding } from '../clusters/founding.ts';
import { RecordObject } from '../clusters/record_object.ts';
import type { ObjectPlatform } from '../platform/object_platform.ts';
import { ObjectRole, objectName } from '../platform/object_role.ts';
import { isBeingRestored } from '../recovery/in_place_restore.ts';
import { ClusterEndpoint } from './cluster_endpoint.ts';
import { InspectionEndpoint, isScrape } from './inspection_endpoint.ts';
import { MemberLifecycle } from './member_lifecycle.ts';
import type { SettledStatus } from './member_status.ts';
import { PeerEndpoint } from './peer_endpoint.ts';

const RANGE_PATH = '/v3/kv/range';
const STRANGER = 'this object has no data, and the cluster has begun with other members';

/**
 * The events of an object that is a member: RPC from the gateway, streams and frames of peers by
 * fetch, and WebSocket events. {@link MemberLifecycle} starts and stops the member.
 */
export class MemberObject extends ObjectRole {
  readonly #lifecycle: MemberLifecycle;
  readonly #env: MemberBindings;
  readonly #cluster: ClusterEndpoint;
  readonly #inspections: InspectionEndpoint;
  readonly #peers: PeerEndpoint;
  /** A step of a restore has opened the data, and no other event has needed the member since. */
  #held: Promise<void> | null = null;
  /** The questions of a new member to its deployment, and the variables that follow from them. */
  #asking: Promise<unknown> | null = null;
  #answers: Pick<MemberBindings, 'deploymentLevel' | 'ETCD_INITIAL_CLUSTER'> = {};
  #founding: Founding | null = null;
  /** The start of a stranger as a member. */
  #entering: Promise<void> | null = null;
  /** Why this instance runs no member: it is none, or does not know whether it is. */
  #aside: string | null = null;

  constructor(platform: ObjectPlatform, env: MemberBindings) {
    const lifecycle = new MemberLifecycle(platform, env);
    super(platform, lifecycle.streams);
    this.#lifecycle = lifecycle;
    this.#env = env;
    this.#cluster = new ClusterEndpoint(this, lifecycle, env);
    this.#inspections = new InspectionEndpoint(this, lifecycle, this.#cluster, env);
    this.#peers = new PeerEndpoint(lifecycle);
    lifecycle.onBackup = (isNewBucket) => {
      const objects = objectsIn(env.MEMBER, jurisdictionOf(env));
      // The next backup repeats it.
      inBackground(
        askRecord(objects, { kind: 'sweep', isNewBucket }, platform.schedule).catch(() => {}),
      );
    };
  }

  protected async start(): Promise<void> {
    if (this.#held === null) return this.#openMember(false);
    await this.#held;
    this.#held = null;
    this.#lifecycle.release();
  }

  /** Asks before the start, which blocks all events, because the other object may ask this one. */
  override open(): Promise<void> {
    if (!this.isOpening) this.#asking ??= this.#ask();
    return this.#asking?.then(() => super.open()) ?? super.open();
  }

  #ask(): Promise<unknown> | null {
    // The start meets the same wrong setting or failing database, and reports it.
    try {
      const [name, { sql }] = [objectName(this.platform), this.platform];
      const founding = Founding.of(name, this.#env, this.platform);
      this.#founding = founding;
      this.#lifecycle.founding = founding;
      const follow = (deploymentLevel: number) => {
        if (deploymentLevel < FEATURE_LEVEL) this.#answers = { ...this.#answers, deploymentLevel };
      };
      const level = askDeploymentLevel(name, this.#env, sql)?.then(follow, () => {}) ?? null;
      if (!founding?.isUndecided) return level;
      // The plan of a restore names the members.
      if (hasDatabase(sql) && isBeingRestored(new MetaTable(sql))) return level;
      const { others } = founding;
      if (others === null) return Promise.all([this.#decide(founding), level]);
      this.#follow({ founds: false, members: others });
      // With null, the start as a member would ask again.
      return Promise.resolve(level);
    } catch {
      return null;
    }
  }

  async #decide(founding: Founding): Promise<void> {
    try {
      const decision = await founding.decide();
      if (decision !== null) this.#follow(decision);
    } catch (error) {
      this.#aside = `the member is starting: ${messageOf(error)}`;
      this.platform.restart(this.#aside);
    }
  }

  /** A member that its list leaves out joins: see settings/cluster_config.ts. */
  #follow({ founds, members }: Decision): void {
    this.#answers = { ...this.#answers, ETCD_INITIAL_CLUSTER: initialClusterOf(members) };
    this.#aside = founds ? null : STRANGER;
    this.#lifecycle.others = founds ? undefined : hintsOf(members);
  }

  /** Only a cluster that has added a stranger sends it frames, or stops it for a restore. */
  async #openAsMember(): Promise<void> {
    if (!this.isOpen) await this.open();
    if (this.#aside === STRANGER) this.#entering ??= this.#enter();
    await this.#entering;
  }

  async #enter(): Promise<void> {
    // The members that an earlier instance has found may be gone.
    if (this.#founding) await this.#decide(this.#founding);
    if (this.#aside === STRANGER) this.#aside = null;
    await this.reopen();
  }

  override reopen(): Promise<void> {
    this.#held = null;
    return super.reopen();
  }

  async #openMember(isHeld: boolean): Promise<void> {
    if (this.#aside !== null) return this.#lifecycle.wait(this.#aside);
    const name = objectName(this.platform);
    const cluster = this.#cluster.named;
    this.#lifecycle.named = cluster;
    await this.#lifecycle.open(
      name,
      cluster ? cluster.start() : { ...ownVariables(name, this.#env), ...this.#answers },
      isHeld,
    );
  }

  protected async wake(): Promise<void> {
    if (objectName(this.platform) === RECORD_OBJECT) return this.#record.alarm();
    if (this.#lifecycle.hasDataToDrop) await this.reopen();
    if (!(await this.#cluster.resume())) await this.#lifecycle.alarm();
  }

  cluster(request: ClusterRequest): Promise<ClusterReply> {
    return this.#cluster.serve(request);
  }

  get #record(): RecordObject {
    return new RecordObject(this.platform, this.#env);
  }

  async inspect(path: string, query: string, caller?: CallContext): Promise<PlainReply> {
    if (path === RECORD_PATH) return this.#record.serve(query);
    const members = isScrape(path) ? await this.#othersOfStranger() : undefined;
    if (members) return { ...unhealthyReply('/health', STRANGER), members };
    return this.#inspections.serve(path, query, caller);
  }

  /** A scrape starts no member, and so must not decide who the founders are. */
  async #othersOfStranger(): Promise<readonly MemberHint[] | undefined> {
    if (this.isOpen) return this.#aside === STRANGER ? this.#lifecycle.others : undefined;
    const founding = Founding.of(objectName(this.platform), this.#env, this.platform);
    if (!founding?.isListed || !founding.isUndecided) return undefined;
    const others = founding.others ?? (await founding.findOthers().catch(() => null));
    return others ? hintsOf(others) : undefined;
  }

  /** Serves a unary call. It never throws: an error would lose its type between objects. */
  async call(path: string, body: string, context: CallContext): Promise<CallReply> {
    const status = await this.#called(body.length, methodOf(path)?.urgent);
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

  abandon(callId: string): void {
    const { status } = this.#lifecycle;
    this.meter.metrics.edge.calls.inc();
    if (status.kind === 'running') status.dispatcher.abandon(callId);
  }

  /** Counts a call of the gateway. @returns the status once the member has caught up */
  #called(chars = 0, isUrgent = false): SettledStatus | Promise<SettledStatus> {
    this.platform.depth.received();
    const counted = () => {
      this.meter.metrics.edge.calls.inc();
      this.#lifecycle.active.touch();
      return this.#lifecycle.settled(chars, isUrgent);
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
    const refusal = this.#cluster.refusal(admission);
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

  async raft(body: ArrayBuffer): Promise<ArrayBuffer> {
    if (!this.isOpen || this.#aside !== null) await this.#openAsMember();
    const reply = await this.#peers.handleFrame(new Uint8Array(body), 'request');
    return reply.buffer as ArrayBuffer;
  }

  /**
   * Clients' streams, which the gateway forwards, and frames of peers. A peer of the same
   * deployment uses the object's stub, any other one the gateway's authenticated route.
   */
  async fetch(request: Request): Promise<Response> {
    if (!this.isOpen) await this.open();
    if (new URL(request.url).pathname === PEER_PATH) {
      if (this.#aside !== null) await this.#openAsMember();
      return this.#peers.fetch(request);
    }
    const call = decodeStreamCall(request);
    if (call === null) return new Response('Not Found\n', { status: 404 });
    const refusal = call.delivery === 'keys' ? this.#cluster.refusal(call.context.admission) : null;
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
    if (!this.isOpening && this.#held === null) this.#asking ??= this.#ask();
    if (this.#asking !== null) await this.#asking;
    if (this.#aside === STRANGER && step.kind === 'status') {
      return statusOfStranger(objectName(this.platform), this.#lifecycle.others ?? []);
    }
    if (this.#aside !== null) await this.#openAsMember();
    // An entry of the log may be what the operator rescues the member from.
    if (!this.isOpening)
      this.#held ??= this.platform.ctx.blockConcurrencyWhile(() => this.#openMember(true));
    await (this.#held ?? this.open());
    return this.#lifecycle.data.restoreInPlace(step);
  }

  override received(socket: WebSocket, message: string | ArrayBuffer): void | Promise<void> {
    const receive = this.#peers.receiverFor(socket);
    return receive ? receive(message) : super.received(socket, message);
  }

  /** A client or a peer has closed its WebSocket. @param code null if the connection broke */
  async closed(socket: WebSocket, code: number | null): Promise<void> {
    if (this.#peers.receiverFor(socket))
      return code === null ? undefined : answerClose(socket, code);
    if (!this.isOpen) await this.open();
    this.#lifecycle.socketClosed(socket, code);
  }
}

function hintsOf(members: readonly string[]): readonly MemberHint[] {
  return members.map((name) => ({ name, isLearner: false, location: null }));
}

/** Like that of a removed member, it points to the cluster. */
function statusOfStranger(objectName: string, others: readonly MemberHint[]): RestoreStatus {
  const name = objectName.slice(objectName.lastIndexOf('/') + 1);
  const place = { name, members: others.map(peerOf), membersIndex: -1, isOut: true };
  const idle = { stoppedBy: [], restoredBy: null, receivedBytes: 0, isComplete: false };
  return { ...place, ...idle, revision: 0, problem: null };
}
