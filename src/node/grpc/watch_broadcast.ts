import { create, toBinary } from '@bufbuild/protobuf';
import type { CallContext } from '../../shared/api/call.ts';
import type { EtcdError } from '../../shared/api/errors/error.ts';
import {
  type ResponseHeader,
  type WatchCreateRequest,
  WatchCreateRequestSchema,
  WatchRequestSchema,
  type WatchResponse,
} from '../../shared/api/gen/rpc_pb.ts';
import { methodOf } from '../../shared/api/methods.ts';
import { limits } from '../../shared/config.ts';
import { must } from '../../shared/lib/assert.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import type { Upstream, UpstreamCall } from '../front/upstream.ts';
import type { CredentialCheck } from './credential_check.ts';
import {
  type Chunks,
  decodeHead,
  FragmentJoiner,
  NO_WATCH,
  type Received,
} from './watch_message.ts';
import { UpstreamProgress } from './watch_progress.ts';

/** A client's watch, as a subscription to a shared one. */
export interface Subscriber {
  /** The watch has started: the subscriber gets the events after the header's revision. */
  created(header: ResponseHeader | undefined): void;
  /** @param chunks the encoded response, with another watch id */
  response(chunks: Chunks, header: ResponseHeader | undefined): void;
  /** The cluster has rejected or cancelled the watch. */
  over(response: WatchResponse): void;
  /** The cluster has not confirmed the credential. The subscriber gets nothing, and must leave. */
  unconfirmed(error: EtcdError): void;
  /** The connection to the cluster is lost. */
  lost(error: EtcdError | null): void;
}

const METHOD = must(methodOf('/v3/watch'), 'watches are served');

/** Equal for requests that can share a watch. */
export function identityOf(request: WatchCreateRequest): string {
  return mapKey(toBinary(WatchCreateRequestSchema, { ...request, watchId: 0n }));
}

/** An upstream watch and its subscribers. */
interface SharedWatch {
  readonly identity: string;
  readonly id: bigint;
  /** The subscribers whose watch has started. */
  readonly active: Set<Subscriber>;
  /** The subscribers that start when the cluster has created the watch. */
  readonly founders: Set<Subscriber>;
  /** The subscribers that start at the next progress response. */
  readonly joining: Set<Subscriber>;
  /** Whether the cluster has created the watch. */
  created: boolean;
}

/**
 * Shares watches that start at the current revision: equal watches of any number of clients are one
 * upstream watch, and the upstream watches of a broadcast use one stream.
 *
 * A client that joins an existing watch must get exactly the events after the creation of its own:
 * none that it may have seen, and all later ones.
 *
 * 1. The new subscriber waits, and the proxy requests the progress of the upstream stream.
 * 2. The response arrives in the order of the stream. It says that all watches of the stream have
 *    received everything up to its revision.
 * 3. The subscriber starts at this revision, and gets the same responses as the others from then
 *    on.
 *
 * Before that the cluster checks its token, which may have ended since it created the watch. A
 * named cluster does not, so there each new subscriber also waits for a {@link CredentialCheck}.
 */
export class WatchBroadcast {
  readonly progress = new UpstreamProgress(() =>
    this.#send({ case: 'progressRequest', value: {} }),
  );
  readonly #call: UpstreamCall;
  readonly #emptied: () => void;
  readonly #byIdentity = new Map<string, SharedWatch>();
  readonly #byId = new Map<bigint, SharedWatch>();
  /** The callbacks of pending create requests. The responses come in the same order. */
  readonly #creating: ((response: WatchResponse) => void)[] = [];
  readonly #joiner = new FragmentJoiner();
  readonly #hasToken: boolean;
  readonly #check: CredentialCheck | null;
  /** Until then, the opening of the stream is the check of the credential. */
  #hasResponded = false;
  #lastId = 0n;
  #over = false;

  /**
   * @param check null if the cluster checks the credential of each new watch itself
   * @param emptied called when the last subscriber has left, or the stream has ended
   */
  constructor(
    upstream: Upstream,
    context: CallContext,
    check: CredentialCheck | null,
    emptied: () => void,
  ) {
    this.#check = check;
    this.#emptied = emptied;
    this.#hasToken = context.token !== null;
    this.#call = upstream.open(
      METHOD,
      { ...context, timeoutMs: null },
      {
        message: (bytes) => this.#received(decodeHead(bytes)),
        end: (error) => this.#lost(error),
      },
    );
  }

  get watchCount(): number {
    return this.#byId.size;
  }

  /** Whether the stream can take another watch. One place stays free for checking tokens. */
  get hasRoom(): boolean {
    return this.#byId.size < limits.watchesPerStreamMax - 1;
  }

  has(identity: string): boolean {
    return this.#byIdentity.has(identity);
  }

  /** @returns a function that ends the subscription; the subscriber gets nothing after it */
  follow(request: WatchCreateRequest, subscriber: Subscriber): () => void {
    if (this.#check === null || !this.#hasResponded) return this.#follow(request, subscriber);
    // The watch starts beside the check, which then costs no round trip of its own.
    let held: (() => void)[] | null = [];
    let hasLeft = false;
    const pass = (act: () => void) => (held === null ? act() : void held.push(act));
    const unfollow = this.#follow(request, {
      ...subscriber,
      created: (header) => pass(() => subscriber.created(header)),
      response: (chunks, header) => pass(() => subscriber.response(chunks, header)),
      over: (response) => pass(() => subscriber.over(response)),
    });
    const leave = () => {
      hasLeft = true;
      unfollow();
    };
    this.#check.request((error) => {
      const acts = error === null ? (held ?? []) : [() => subscriber.unconfirmed(error)];
      if (error === null) held = null;
      for (const act of acts) if (!hasLeft) act();
    });
    return leave;
  }

  #follow(request: WatchCreateRequest, subscriber: Subscriber): () => void {
    const identity = identityOf(request);
    const known = this.#byIdentity.get(identity);
    const watch = known ?? this.#open(identity, request);
    if (known === undefined || !(known.created || this.#hasToken)) watch.founders.add(subscriber);
    else this.#join(watch, request, subscriber);
    return () => this.#leave(watch, subscriber);
  }

  #open(identity: string, request: WatchCreateRequest): SharedWatch {
    const id = this.#create(request, (response) => this.#handleCreated(watch, response));
    const watch: SharedWatch = {
      identity,
      id,
      active: new Set(),
      founders: new Set(),
      joining: new Set(),
      created: false,
    };
    this.#byIdentity.set(identity, watch);
    this.#byId.set(id, watch);
    return watch;
  }

  /** @returns the id of the upstream watch */
  #create(request: WatchCreateRequest, answered: (response: WatchResponse) => void): bigint {
    const watchId = ++this.#lastId;
    this.#creating.push(answered);
    this.#send({ case: 'createRequest', value: { ...request, watchId, fragment: true } });
    return watchId;
  }

  #join(watch: SharedWatch, request: WatchCreateRequest, subscriber: Subscriber): void {
    watch.joining.add(subscriber);
    if (this.#hasToken) {
      // A watch that ends at once: the cluster checks it like any other.
      const watchId = this.#create(request, (response) => {
        if (!response.canceled || !watch.joining.has(subscriber)) return;
        this.#leave(watch, subscriber);
        subscriber.over(response);
      });
      this.#send({ case: 'cancelRequest', value: { watchId } });
    }
    this.progress.request((header) => {
      if (!watch.joining.delete(subscriber)) return;
      watch.active.add(subscriber);
      subscriber.created(header);
    });
  }

  #leave(watch: SharedWatch, subscriber: Subscriber): void {
    for (const group of groupsOf(watch)) group.delete(subscriber);
    if (groupsOf(watch).some(({ size }) => size > 0) || !this.#forget(watch)) return;
    if (this.#byId.size > 0) this.#send({ case: 'cancelRequest', value: { watchId: watch.id } });
    else this.#close();
  }

  /** @returns whether the watch existed */
  #forget(watch: SharedWatch): boolean {
    if (!this.#byId.delete(watch.id)) return false;
    this.#byIdentity.delete(watch.identity);
    return true;
  }

  #close(): void {
    this.#over = true;
    this.#call.cancel();
    this.#emptied();
  }

  #received(received: Received): void {
    this.#hasResponded = true;
    const chunks = this.#joiner.add(received);
    if (chunks === null) return;
    const { head } = received;
    // A rejection does not name its watch.
    if (head.created) return must(this.#creating.shift(), 'a create request is pending')(head);
    if (head.watchId === NO_WATCH) return this.progress.received(head.header);
    const watch = this.#byId.get(head.watchId);
    // All subscribers of the watch have left.
    if (watch === undefined) return;
    if (head.canceled) return this.#handleCanceled(watch, head);
    for (const subscriber of watch.active) subscriber.response(chunks, head.header);
  }

  #handleCreated(watch: SharedWatch, response: WatchResponse): void {
    if (this.#byId.get(watch.id) !== watch) return;
    if (response.canceled) return this.#handleCanceled(watch, response);
    watch.created = true;
    for (const subscriber of watch.founders) {
      watch.founders.delete(subscriber);
      watch.active.add(subscriber);
      subscriber.created(response.header);
    }
  }

  #handleCanceled(watch: SharedWatch, response: WatchResponse): void {
    this.#forget(watch);
    const subscribers = removeAll(watch);
    if (this.#byId.size === 0) this.#close();
    for (const subscriber of subscribers) subscriber.over(response);
  }

  #lost(error: EtcdError | null): void {
    if (this.#over) return;
    this.#over = true;
    const subscribers = [...this.#byId.values()].flatMap(removeAll);
    this.#byId.clear();
    this.#byIdentity.clear();
    this.#emptied();
    for (const subscriber of subscribers) subscriber.lost(error);
  }

  #send(requestUnion: Parameters<typeof requestOf>[0]): void {
    this.#call.send(toBinary(WatchRequestSchema, requestOf(requestUnion)));
  }
}

function groupsOf({ active, founders, joining }: SharedWatch): Set<Subscriber>[] {
  return [active, founders, joining];
}

/** @returns the subscribers that the watch had */
function removeAll(watch: SharedWatch): Subscriber[] {
  const subscribers = groupsOf(watch).flatMap((group) => [...group]);
  for (const group of groupsOf(watch)) group.clear();
  return subscribers;
}

type RequestUnion =
  | { readonly case: 'createRequest'; readonly value: WatchCreateRequest }
  | { readonly case: 'cancelRequest'; readonly value: { readonly watchId: bigint } }
  | { readonly case: 'progressRequest'; readonly value: Record<string, never> };

function requestOf(requestUnion: RequestUnion) {
  return create(WatchRequestSchema, { requestUnion });
}
