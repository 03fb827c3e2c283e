import { create, toBinary } from '@bufbuild/protobuf';
import { isPassword } from '../../shared/api/auth/password.ts';
import type { CallContext } from '../../shared/api/call.ts';
import { Code, ERRORS, EtcdError } from '../../shared/api/errors/error.ts';
import {
  type ResponseHeader,
  type WatchCreateRequest,
  type WatchRequest,
  WatchRequestSchema,
} from '../../shared/api/gen/rpc_pb.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { grpcProxyLimits } from '../../shared/config/node/bridge.ts';
import { limits } from '../../shared/config.ts';
import { must } from '../../shared/lib/assert.ts';
import type { Upstream, UpstreamCall } from '../front/upstream.ts';
import type { ClientStream } from './client_stream.ts';
import type { Subscriber, WatchBroadcast } from './watch_broadcast.ts';
import {
  decodeHead,
  decodeWatchRequest,
  encodeWatchResponse,
  FragmentJoiner,
  NO_WATCH,
  type ResponseFields,
  withWatchId,
} from './watch_message.ts';
import { type Creation, WatchOutbox } from './watch_outbox.ts';
import { ProgressNotices, UpstreamProgress } from './watch_progress.ts';

const ID_IN_USE = 'mvcc: duplicate watch ID provided on the WatchStream';
/** As at etcd, such a token fails only the new watch, and not the others of the stream. */
const INVALID_TOKEN = `rpc error: code = Unauthenticated desc = ${ERRORS.invalidAuthToken[1]}`;
const METHOD = must(methodOf('/v3/watch'), 'watches are served');

/** What a watch stream needs from the gRPC proxy. */
export interface WatchHost {
  readonly upstream: Upstream;
  /** Returns shared watches of the clients with the same token, which have or can take this one. */
  broadcastOf(context: CallContext, request: WatchCreateRequest): WatchBroadcast;
}

/** The subscription of this stream to a shared watch. */
interface Subscription {
  readonly broadcast: WatchBroadcast;
  /** The header of the last response. */
  header: ResponseHeader | undefined;
  leave(): void;
}

/** A watch on the client's own upstream stream. */
interface OwnWatch {
  readonly wantsFragments: boolean;
  /** Whether the cluster has yet to confirm its cancellation. */
  isEnding: boolean;
}

/**
 * The watch stream of a client. Watches that start at the current revision are shared with other
 * clients. Watches of past revisions, and those that allow fragments, use an upstream stream of
 * this client alone: a client that catches up delays no other client, and the proxy can pause the
 * upstream when the client reads slowly.
 */
export class WatchStream {
  readonly #host: WatchHost;
  readonly #context: CallContext;
  readonly #client: ClientStream;
  readonly #outbox: WatchOutbox;
  readonly #notices: ProgressNotices;
  readonly #ownProgress = new UpstreamProgress(() =>
    this.#sendOwn({ case: 'progressRequest', value: {} }),
  );
  /** Requests that wait for the response to an earlier one. */
  readonly #requests: WatchRequest['requestUnion'][] = [];
  /** Subscriptions to shared watches, by the client's watch id. */
  readonly #subscriptions = new Map<bigint, Subscription>();
  readonly #own = new Map<bigint, OwnWatch>();
  /** Own watches with a pending create request. The responses come in the same order. */
  readonly #creating: Creation[] = [];
  readonly #joiner = new FragmentJoiner();
  #ownCall: UpstreamCall | null = null;
  #nextId = 0n;
  #over = false;

  constructor(host: WatchHost, context: CallContext, client: ClientStream) {
    this.#host = host;
    this.#context = context;
    this.#client = client;
    this.#outbox = new WatchOutbox(client);
    this.#notices = new ProgressNotices(this.#outbox, () => [
      ...(this.#own.size > 0 ? [this.#ownProgress] : []),
      ...[...this.#subscriptions.values()].map(({ broadcast }) => broadcast.progress),
    ]);
  }

  /** @throws EtcdError if the bytes are not a watch request */
  receive(bytes: Uint8Array): void {
    if (this.#over) return;
    if (this.#requests.length >= limits.streamRequestsMax)
      throw EtcdError.of('tooManyStreamRequests');
    this.#requests.push(decodeWatchRequest(bytes).requestUnion);
    this.#advance();
  }

  /** The client has disconnected, or its stream has ended. */
  close(): void {
    if (this.#over) return;
    this.#over = true;
    this.#notices.close();
    this.#ownCall?.cancel();
    for (const { leave } of this.#subscriptions.values()) leave();
    this.#subscriptions.clear();
  }

  /** Handles requests in order. Create requests do not wait for each other. */
  #advance(): void {
    for (let [request] = this.#requests; request && !this.#over; [request] = this.#requests) {
      const mustWait =
        request.case === 'createRequest'
          ? this.#own.get(request.value.watchId)?.isEnding
          : this.#outbox.isCreating;
      if (mustWait) break;
      this.#requests.shift();
      if (request.case === 'createRequest') this.#create(request.value);
      else if (request.case === 'cancelRequest') this.#cancel(request.value.watchId);
      else if (request.case === 'progressRequest') this.#notices.request();
    }
    this.#notices.advance();
  }

  #create(request: WatchCreateRequest): void {
    // The client would apply the pending notice to a watch that it does not cover.
    this.#notices.interrupt();
    const id = this.#chooseId(request.watchId);
    const creation = this.#outbox.expect(id ?? NO_WATCH);
    if (id === null) return this.#reject(creation, { cancelReason: ID_IN_USE });
    if (request.startRevision === 0n && !request.fragment) this.#subscribe(creation, request);
    else this.#createOwn(creation, request);
  }

  /** Chooses ids as etcd does: from 0, without those in use. Null if the client's id is in use. */
  #chooseId(wanted: bigint): bigint | null {
    if (wanted !== 0n) return this.#isTaken(wanted) ? null : wanted;
    while (this.#isTaken(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #isTaken(id: bigint): boolean {
    return this.#own.has(id) || this.#subscriptions.has(id);
  }

  #reject(creation: Creation, fields: ResponseFields): void {
    const rejected = { ...fields, watchId: NO_WATCH, created: true, canceled: true };
    this.#outbox.answer(creation, encodeWatchResponse(rejected), false);
  }

  #subscribe(creation: Creation, request: WatchCreateRequest): void {
    const broadcast = this.#host.broadcastOf(this.#context, request);
    // While one of the shared watches lags, new subscribers must wait. This watch does not.
    const joinTimeout = setTimeout(() => {
      this.#unsubscribe(creation.watchId);
      this.#createOwn(creation, request);
    }, grpcProxyLimits.joinMs);
    const subscription: Subscription = { broadcast, header: undefined, leave: () => undefined };
    const leave = broadcast.follow(
      request,
      this.#subscriber(creation, request, subscription, joinTimeout),
    );
    subscription.leave = () => {
      clearTimeout(joinTimeout);
      leave();
    };
    this.#subscriptions.set(creation.watchId, subscription);
  }

  #subscriber(
    creation: Creation,
    request: WatchCreateRequest,
    subscription: Subscription,
    timer: NodeJS.Timeout,
  ): Subscriber {
    const { watchId } = creation;
    return {
      created: (header) => {
        clearTimeout(timer);
        subscription.header = header;
        this.#notices.sent(header);
        this.#outbox.answer(
          creation,
          encodeWatchResponse({ watchId, created: true, header }),
          true,
        );
        this.#advance();
      },
      response: (chunks, header) => {
        subscription.header = header;
        this.#notices.send(watchId, withWatchId(chunks, watchId), header);
      },
      over: ({ header, compactRevision, cancelReason }) => {
        this.#unsubscribe(watchId);
        const fields = { header, compactRevision, cancelReason };
        if (creation.isAnswered) this.#send({ ...fields, watchId, canceled: true });
        // The cluster checked the password when the shared stream opened, perhaps long ago.
        // The password may be right by now, or the owner may have set the same one again.
        else if (isPassword(this.#context.token)) this.#createOwn(creation, request);
        else this.#reject(creation, fields);
        this.#advance();
      },
      unconfirmed: ({ code }) => {
        this.#unsubscribe(watchId);
        if (code === Code.unauthenticated) this.#reject(creation, { cancelReason: INVALID_TOKEN });
        else this.#createOwn(creation, request);
        this.#advance();
      },
      lost: (error) => this.#end(error),
    };
  }

  #unsubscribe(id: bigint): Subscription | null {
    const subscription = this.#subscriptions.get(id) ?? null;
    this.#subscriptions.delete(id);
    subscription?.leave();
    // Its upstream stream may have closed, and then never responds.
    this.#notices.interrupt();
    return subscription;
  }

  #createOwn(creation: Creation, request: WatchCreateRequest): void {
    const { watchId } = creation;
    this.#own.set(watchId, { wantsFragments: request.fragment, isEnding: false });
    this.#creating.push(creation);
    this.#sendOwn({ case: 'createRequest', value: { ...request, watchId, fragment: true } });
  }

  #cancel(watchId: bigint): void {
    const own = this.#own.get(watchId);
    if (own !== undefined) {
      own.isEnding = true;
      return this.#sendOwn({ case: 'cancelRequest', value: { watchId } });
    }
    const subscription = this.#unsubscribe(watchId);
    if (subscription !== null) this.#send({ watchId, canceled: true, header: subscription.header });
  }

  #sendOwn(requestUnion: OwnRequest): void {
    this.#ownCall ??= this.#host.upstream.open(
      METHOD,
      { ...this.#context, timeoutMs: null },
      { message: (bytes) => this.#receivedOwn(bytes), end: (error) => this.#end(error) },
    );
    this.#ownCall.send(toBinary(WatchRequestSchema, create(WatchRequestSchema, { requestUnion })));
  }

  #receivedOwn(bytes: Uint8Array): void {
    if (this.#over) return;
    const received = decodeHead(bytes);
    const { watchId, created, canceled, fragment, header } = received.head;
    const isPassed = received.hasEvents && this.#own.get(watchId)?.wantsFragments;
    const chunks = isPassed ? received.chunks : this.#joiner.add(received);
    if (chunks === null) return;
    const creation = created ? must(this.#creating.shift(), 'a create request is pending') : null;
    if (canceled) this.#own.delete(creation?.watchId ?? watchId);
    if (creation !== null) {
      this.#notices.sent(header);
      this.#outbox.answer(creation, chunks, !canceled);
    } else if (watchId === NO_WATCH) this.#ownProgress.received(header);
    else this.#notices.send(watchId, chunks, header, fragment);
    if (canceled && this.#own.size === this.#creating.length) this.#ownProgress.abandon();
    this.#advance();
    if (this.#client.pendingBytes > grpcProxyLimits.highWaterBytes) this.#pauseUpstream();
  }

  #pauseUpstream(): void {
    this.#ownCall?.pause();
    this.#client.drained(() => this.#ownCall?.resume());
  }

  #send(fields: ResponseFields & { readonly watchId: bigint }): void {
    if (!this.#over) this.#notices.send(fields.watchId, encodeWatchResponse(fields), fields.header);
  }

  #end(error: EtcdError | null): void {
    if (this.#over) return;
    this.close();
    this.#client.end(error);
  }
}

type OwnRequest =
  | { readonly case: 'createRequest'; readonly value: WatchCreateRequest }
  | { readonly case: 'cancelRequest'; readonly value: { readonly watchId: bigint } }
  | { readonly case: 'progressRequest'; readonly value: Record<string, never> };
