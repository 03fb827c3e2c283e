import type { CallContext, CallReply } from '../../../shared/api/call.ts';
import type { FeedReply, FeedRequest, Push, PushReply } from '../../../shared/api/feed.ts';
import type { ReplicaPlace } from '../../../shared/api/placement/replicas.ts';
import type { PoolReply, PoolRequest } from '../../../shared/api/replica_pool.ts';
import { decodeStreamCall } from '../../../shared/api/stream_call.ts';
import { StreamEndpoint } from '../../member/streams/stream_endpoint.ts';
import { AccessVariables } from '../../settings/access_variables.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import type { ObjectPlatform } from '../platform/object_platform.ts';
import { ObjectRole } from '../platform/object_role.ts';
import { PooledReplica } from './pooled_replica.ts';

/** The events of an object that is a replica. */
export class ReplicaObject extends ObjectRole {
  readonly #replica: PooledReplica;

  constructor(platform: ObjectPlatform, env: MemberBindings, place: ReplicaPlace) {
    super(platform, new StreamEndpoint(platform.ctx, () => {}, platform, new AccessVariables(env)));
    this.#replica = new PooledReplica(place, platform, this.streams, env);
  }

  protected start(): Promise<void> {
    return this.#replica.lifecycle.open();
  }

  protected wake(): Promise<void> {
    return this.#replica.alarm();
  }

  async call(path: string, body: string, context: CallContext): Promise<CallReply> {
    this.platform.depth.received();
    if (!this.isOpen) await this.open();
    this.meter.metrics.edge.calls.inc();
    const reply = this.#replica.call(path, body, context);
    // A replica under load must still receive the responses of its parent.
    return this.yielding(() => reply);
  }

  /** Serves another replica of the location. */
  async feed(request: FeedRequest): Promise<FeedReply> {
    this.platform.depth.received(request.depth);
    if (!this.isOpen) await this.open();
    this.meter.metrics.edge.peerRequests.inc();
    return this.#replica.lifecycle.feed(request);
  }

  /** Takes entries of its parent. */
  async push(push: Push): Promise<PushReply> {
    this.platform.depth.received(push.depth);
    if (!this.isOpen) await this.open();
    this.meter.metrics.edge.peerRequests.inc();
    return this.#replica.lifecycle.push(push);
  }

  /** Serves the first replica of a location, the others there, or the gateway. It starts none. */
  pool(request: PoolRequest): Promise<PoolReply> {
    this.meter.metrics.edge.usageRequests.inc();
    return this.#replica.pool(request);
  }

  /** Clients' streams, which the gateway forwards. */
  async fetch(request: Request): Promise<Response> {
    if (!this.isOpen) await this.open();
    const call = decodeStreamCall(request);
    if (call === null) return new Response('Not Found\n', { status: 404 });
    return this.#replica.fetch(request, call);
  }

  async closed(socket: WebSocket, code: number | null): Promise<void> {
    if (!this.isOpen) await this.open();
    this.streams.closed(socket, code);
  }
}
