import { DurableObject } from 'cloudflare:workers';
import type {
  RestoreStatus,
  RestoreStep,
  SnapshotReply,
} from '../../shared/api/backup/restore_step.ts';
import type {
  Admission,
  BatchedCall,
  CallContext,
  CallReply,
  MemberRpc,
  PlainReply,
} from '../../shared/api/call.ts';
import type { ClusterReply, ClusterRequest } from '../../shared/api/clusters/request.ts';
import type { FeedReply, FeedRequest, FeedRpc, Push, PushReply } from '../../shared/api/feed.ts';
import type { PoolReply, PoolRequest } from '../../shared/api/replica_pool.ts';
import type { BasicCredentials, V2Call, V2Reply } from '../../shared/api/v2/v2_call.ts';
import { assert, must } from '../../shared/lib/assert.ts';
import { inBackground } from '../../shared/lib/background.ts';
import { LazyModule } from '../../shared/lib/lazy_module.ts';
import type { MemberBindings } from '../settings/bindings.ts';
import type { MemberObject, ReplicaObject } from './member/roles.ts';

/** Two thirds of the Worker's code, which only the few isolates with an object need. */
const roles = new LazyModule(() => import('./member/roles.ts'));

/**
 * The Durable Object of members and replicas. One class serves both, so that a deployment needs
 * only one binding. The name of an object decides which it is, and that role gets every event.
 */
export class EtcdMember extends DurableObject<MemberBindings> implements MemberRpc, FeedRpc {
  #chosen: MemberObject | ReplicaObject | null = null;

  constructor(ctx: DurableObjectState, env: MemberBindings) {
    super(ctx, env);
    // The platform responds to pings itself, so they do not wake a sleeping object.
    ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair('ping', 'pong'));
    if (roles.loaded === null) inBackground(ctx.blockConcurrencyWhile(() => roles.load()));
  }

  get #role(): MemberObject | ReplicaObject {
    this.#chosen ??= must(roles.loaded, 'no event comes before the code').roleOf(
      this.ctx,
      this.env,
    );
    return this.#chosen;
  }

  get #member(): MemberObject {
    const role = this.#role;
    assert('raft' in role, 'only a member has this method');
    return role;
  }

  call(path: string, body: string, context: CallContext): Promise<CallReply> {
    return this.#role.call(path, body, context);
  }

  batch(calls: readonly BatchedCall[], isShared: boolean): Promise<CallReply> {
    return this.#member.batch(calls, isShared);
  }

  late(ticket: string): Promise<CallReply> {
    return this.#member.late(ticket);
  }

  async abandon(callId: string): Promise<void> {
    this.#member.abandon(callId);
  }

  v2(call: V2Call, credentials: BasicCredentials, admission?: Admission): Promise<V2Reply> {
    return this.#member.v2(call, credentials, admission);
  }

  inspect(path: string, query: string, caller?: CallContext): Promise<PlainReply> {
    return this.#member.inspect(path, query, caller);
  }

  raft(body: ArrayBuffer): Promise<ArrayBuffer> {
    return this.#member.raft(body);
  }

  cluster(request: ClusterRequest): Promise<ClusterReply> {
    return this.#member.cluster(request);
  }

  snapshot(): Promise<SnapshotReply> {
    return this.#member.snapshot();
  }

  restoreInPlace(step: RestoreStep): Promise<RestoreStatus> {
    return this.#member.restoreInPlace(step);
  }

  feed(request: FeedRequest): Promise<FeedReply> {
    return this.#role.feed(request);
  }

  push(push: Push): Promise<PushReply> {
    return this.#role.push(push);
  }

  pool(request: PoolRequest): Promise<PoolReply> {
    const role = this.#role;
    assert('pool' in role, 'only a replica belongs to a pool');
    return role.pool(request);
  }

  override fetch(request: Request): Promise<Response> {
    return this.#role.fetch(request);
  }

  override webSocketMessage(
    socket: WebSocket,
    message: string | ArrayBuffer,
  ): void | Promise<void> {
    return this.#role.received(socket, message);
  }

  override webSocketClose(socket: WebSocket, code: number): Promise<void> {
    return this.#role.closed(socket, code);
  }

  override webSocketError(socket: WebSocket): Promise<void> {
    return this.#role.closed(socket, null);
  }

  override alarm(info?: AlarmInvocationInfo): Promise<void> {
    return this.#role.alarm(info?.retryCount);
  }
}
