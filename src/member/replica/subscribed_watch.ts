import type { Message } from '@bufbuild/protobuf';
import { EtcdError } from '../../api/error.ts';
import type { WatchRequest } from '../../api/gen/rpc_pb.ts';
import { replicaLimits } from '../../config/replicas.ts';
import { limits } from '../../config.ts';
import type { ResponseSink, StreamRoute, StreamSession } from '../rpc/service.ts';
import { prefixOfRange } from './prefixes.ts';
import type { ReplicaNode } from './replica_node.ts';

/** The Watch service of a replica: that of a member, behind a subscription and a proof. */
export function subscribedWatch(
  { method, open, resume }: StreamRoute,
  node: ReplicaNode,
): StreamRoute {
  return {
    method,
    open: (sink, context) => new SubscribedSession(open(sink, context), sink, node),
    ...(resume && {
      resume: (saved, sink, context) =>
        new SubscribedSession(resume(saved, sink, context), sink, node),
    }),
  };
}

/**
 * Holds the creation of a watch back until the parent has recorded a subscription for its keys and
 * the replica has caught up. A request for progress waits for a proof too, because the replica may
 * lack entries that concern no watcher. Later requests keep their order.
 */
class SubscribedSession implements StreamSession {
  readonly #session: StreamSession;
  readonly #sink: ResponseSink<never>;
  readonly #node: ReplicaNode;
  #waiting: { isReady: boolean; readonly act: () => void }[] = [];

  constructor(session: StreamSession<never>, sink: ResponseSink<never>, node: ReplicaNode) {
    this.#session = session as StreamSession;
    this.#sink = sink;
    this.#node = node;
  }

  receive(request: Message): void {
    if (this.#waiting.length >= limits.streamRequestsMax) throw EtcdError.of('tooManyRequests');
    const { case: kind, value } = (request as WatchRequest).requestUnion;
    if (kind === 'createRequest')
      this.#node.subscription.widen(prefixOfRange(value.key, value.rangeEnd));
    const isReady = kind !== 'createRequest' && kind !== 'progressRequest';
    const waiter = { isReady, act: () => this.#session.receive(request) };
    this.#waiting.push(waiter);
    if (isReady) return this.#release();
    this.#node.barrier(replicaLimits.callTimeoutMs, (error) => {
      if (error) return this.#sink.end(error);
      waiter.isReady = true;
      this.#release();
    });
  }

  halfClosed(): void {
    this.#waiting.push({ isReady: true, act: () => this.#session.halfClosed() });
    this.#release();
  }

  closed(): void {
    this.#waiting = [];
    this.#session.closed();
  }

  save(): unknown {
    return this.#waiting.length > 0 ? null : this.#session.save?.();
  }

  #release(): void {
    try {
      while (this.#waiting[0]?.isReady) this.#waiting.shift()?.act();
      this.#sink.changed();
    } catch (error) {
      this.#sink.end(error instanceof EtcdError ? error : EtcdError.of('internal'));
    }
  }
}
