import type { Message } from '@bufbuild/protobuf';
import type { CallContext } from '../../shared/api/call.ts';
import { EtcdError } from '../../shared/api/errors/error.ts';
import type { WatchCreateRequest, WatchRequest } from '../../shared/api/gen/rpc_pb.ts';
import { ZERO_BYTE } from '../../shared/api/key_prefix.ts';
import { replicaLimits } from '../../shared/config/reads/replicas.ts';
import { limits } from '../../shared/config.ts';
import { PROGRESS_KEY, prefixOfRange } from '../member/feed/prefixes.ts';
import type { ResponseSink, StreamRoute, StreamSession } from '../member/requests/service.ts';
import type { StateReader } from '../member/state_reader.ts';
import type { ReplicaNode } from './replica_node.ts';

type Replica = Pick<StateReader, 'caller'> & { readonly node: ReplicaNode };

/** A request, or the end of the requests, that the session has not received yet. */
interface Waiter {
  readonly act: () => void;
  isReady: boolean;
  /** A watch for whose keys the replica has not subscribed. */
  uncovered: WatchCreateRequest | null;
}

/** The Watch service of a replica: that of a member, behind a subscription and a proof. */
export function subscribedWatch(route: StreamRoute, replica: Replica): StreamRoute {
  const { method, open, resume } = route;
  return {
    method,
    open: (sink, context) => new SubscribedSession(open(sink, context), sink, replica, context),
    ...(resume && {
      resume: (saved, sink, context) =>
        new SubscribedSession(resume(saved, sink, context), sink, replica, context),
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
  readonly #replica: Replica;
  readonly #context: CallContext;
  #waiting: Waiter[] = [];

  constructor(
    session: StreamSession<never>,
    sink: ResponseSink<never>,
    replica: Replica,
    context: CallContext,
  ) {
    this.#session = session as StreamSession;
    this.#sink = sink;
    this.#replica = replica;
    this.#context = context;
  }

  receive(request: Message): void {
    if (this.#waiting.length >= limits.streamRequestsMax)
      throw EtcdError.of('tooManyStreamRequests');
    const { case: kind, value } = (request as WatchRequest).requestUnion;
    const uncovered = kind === 'createRequest' ? value : null;
    const isReady = uncovered === null && kind !== 'progressRequest';
    const waiter = { act: () => this.#session.receive(request), isReady, uncovered };
    this.#waiting.push(waiter);
    if (isReady) return this.#release();
    this.#subscribe(waiter);
    this.#prove(waiter);
  }

  halfClosed(): void {
    this.#waiting.push({ act: () => this.#session.halfClosed(), isReady: true, uncovered: null });
    this.#release();
  }

  closed(): void {
    this.#waiting = [];
    this.#session.closed();
  }

  save(): unknown {
    return this.#waiting.length > 0 ? null : this.#session.save?.();
  }

  /**
   * A subscription costs a write and pushes, so a client that may not read the keys causes none.
   * @returns whether the watch needs one that it did not have
   */
  #subscribe(waiter: Waiter): boolean {
    if (waiter.uncovered === null) return false;
    const { rangeEnd, progressNotify } = waiter.uncovered;
    // As for the watch itself, an empty key means the smallest key.
    const key = waiter.uncovered.key.length === 0 ? ZERO_BYTE : waiter.uncovered.key;
    const { node } = this.#replica;
    try {
      node.machine.authorizer.checkRead(this.#replica.caller(this.#context), key, rangeEnd);
    } catch (error) {
      if (error instanceof EtcdError) return false;
      throw error;
    }
    node.subscription.widen(prefixOfRange(key, rangeEnd));
    if (progressNotify) node.subscription.widen(PROGRESS_KEY);
    waiter.uncovered = null;
    return true;
  }

  #prove(waiter: Waiter): void {
    waiter.isReady = false;
    this.#replica.node.barrier(replicaLimits.callTimeoutMs, (error) => {
      if (error) return this.#sink.end(error);
      waiter.isReady = true;
      this.#replica.node.guard(() => this.#release());
    });
  }

  #release(): void {
    try {
      for (let first = this.#waiting[0]; first?.isReady; first = this.#waiting[0]) {
        // The proof may have brought the permission.
        if (this.#subscribe(first)) return this.#prove(first);
        this.#waiting.shift();
        first.act();
      }
      this.#sink.changed();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#sink.end(error);
    }
  }
}
