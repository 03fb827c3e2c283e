import { hasClass } from '../shared/api/errors/classify.ts';
import type * as api from '../shared/api/gen/messages.ts';
import {
  Code,
  connectionLost,
  EtcdClusterReplacedError,
  type EtcdError,
  EtcdWatchCanceledError,
  EtcdWatchCompactedError,
  errorOf,
  isIntercepted,
  isResumableOrLate,
  isTokenInvalid,
} from './error.ts';
import {
  type Bytes,
  type EncodedRange,
  type KeyRange,
  type KeySpace,
  narrowed,
} from './key_space.ts';
import { KeyValue } from './kv/key_value.ts';
import type { Validator } from './kv/typed_value.ts';
import { HangUp, sleep, within } from './limits.ts';
import type { CallOptions } from './options.ts';
import { withToJson } from './to_json.ts';
import type { Calls } from './transport/calls.ts';
import type { Init } from './transport/channel.ts';
import { afterRejection, streamingCall } from './transport/long_calls.ts';
import { backoffMs } from './transport/repeated_call.ts';

/** A change of one key. */
export interface WatchEvent {
  /** The kind of change. */
  readonly type: 'put' | 'delete';
  /** The key, as text. */
  readonly key: string;
  /** A deletion has only the key and its modRevision. */
  readonly kv: KeyValue;
  /** The previous version of the key, if the watch requested it and the server still has it. */
  readonly previous: KeyValue | null;
  /** The revision of the change. */
  readonly revision: number;
}

/** A change of one key, with its value parsed as JSON. */
export type JsonWatchEvent<T> = WatchEvent &
  ({ readonly type: 'put'; readonly value: T } | { readonly type: 'delete'; readonly value: null });

/** All changes of one or several revisions in the watched range. A revision is never split. */
export interface WatchBatch {
  /** The watch has seen everything up to this revision. A new watch can start at the next one. */
  readonly revision: number;
  /** Empty: the watched range has not changed up to this revision. */
  readonly events: readonly WatchEvent[];
  /** The header of the response: the member that sent it, and how far that has read. */
  readonly header: api.ResponseHeader | null;
}

/**
 * Configures a watch. Iterating it starts the watch, which does not end until it is canceled or
 * fails. A further selection of keys narrows the earlier one.
 */
export class WatchBuilder implements AsyncIterable<WatchEvent> {
  readonly #calls: Calls;
  readonly #space: KeySpace;
  #range: EncodedRange | null = null;
  readonly #request: { -readonly [Name in keyof api.WatchCreateRequest]?: unknown } = {
    progressNotify: true,
  };
  #signal: AbortSignal | null = null;

  constructor(calls: Calls, space: KeySpace) {
    this.#calls = calls;
    this.#space = space;
  }

  /** Watches one key. */
  key(key: Bytes): this {
    this.#range = narrowed(this.#range, this.#space.key(key));
    return this;
  }

  /** Watches the keys with this prefix. */
  prefix(prefix: Bytes): this {
    this.#range = narrowed(this.#range, this.#space.prefix(prefix));
    return this;
  }

  /** Watches the keys from `start` up to, but not including, `end`. */
  inRange(range: KeyRange): this {
    this.#range = narrowed(this.#range, this.#space.range(range));
    return this;
  }

  /** The first revision to watch. The default is the next revision of the store. */
  startRevision(revision: number): this {
    this.#request.startRevision = revision;
    return this;
  }

  /** Events include the previous version of the key. */
  withPreviousKV(): this {
    this.#request.prevKv = true;
    return this;
  }

  /** The versions in events have `expiresAt` if they have a deadline. */
  withDeadlines(): this {
    this.#request.withDeadlines = true;
    return this;
  }

  /** Omits events of this type. */
  ignore(type: 'put' | 'delete'): this {
    const filter = isPut(type) ? 'NOPUT' : 'NODELETE';
    if (`${this.#request.filters ?? filter}` !== filter) {
      throw new TypeError('the watch would ignore both puts and deletions');
    }
    this.#request.filters = [filter];
    return this;
  }

  /** Only yields events of this type. */
  only(type: 'put' | 'delete'): this {
    return this.ignore(isPut(type) ? 'delete' : 'put');
  }

  /** Ends the watch with the signal's reason. */
  signal(signal: AbortSignal): this {
    this.#signal = signal;
    return this;
  }

  /**
   * Starts the watch. It sees every change after the return.
   * @throws EtcdError, also when no server confirms the watch within the timeout of a call
   */
  async create(options: CallOptions = {}): Promise<Watcher> {
    const limits = this.#calls.limits(options);
    const watcher = this.#watcher();
    try {
      await this.#calls.before(within(watcher.created, limits));
      return watcher;
    } catch (error) {
      watcher.cancel();
      throw error;
    }
  }

  /** Starts the watch, and yields its events with their values: see `Watcher.json`. */
  json<T = unknown>(
    validator?: Validator<unknown, T>,
  ): AsyncGenerator<JsonWatchEvent<T>, void, void> {
    return this.#watcher().json(validator);
  }

  [Symbol.asyncIterator](): AsyncGenerator<WatchEvent, void, void> {
    return this.#watcher()[Symbol.asyncIterator]();
  }

  #watcher(): Watcher {
    const create = {
      ...this.#request,
      ...(this.#range ?? this.#space.all),
    } as Init<api.WatchCreateRequest>;
    return new Watcher(this.#calls, this.#space, create, this.#signal);
  }
}

/**
 * A watch that resumes after lost connections, crashed members and leader changes. It yields every
 * change exactly once, in the order of revisions. It throws when it cannot resume: after a
 * compaction of revisions that it still needs, a loss of permission, or a restore of the cluster.
 */
export class Watcher implements AsyncIterable<WatchEvent> {
  /** Resolves when the server has confirmed the watch. Rejects when the watch fails before that. */
  readonly created: Promise<void>;
  readonly #calls: Calls;
  readonly #space: KeySpace;
  readonly #create: Init<api.WatchCreateRequest>;
  readonly #ended: HangUp;
  /**
   * The first revision that the watch has not seen; 0 before a watch without a start revision
   * begins.
   */
  #next: number;
  /** The id of the cluster to which the revisions belong; 0: not known yet. */
  #clusterId: bigint;
  /**
   * A revision that the cluster is known to have reached, from this watch or from other calls of
   * the client. A member with a lower revision is behind, or the cluster was restored.
   */
  #reached: number;
  readonly #batches: AsyncGenerator<WatchBatch, void, void>;
  /** The first batch, read ahead to confirm that the watch was created. */
  #first: Promise<IteratorResult<WatchBatch, void>> | null;
  #confirm: () => void = () => {};
  /** A server has accepted the watch once. */
  #hasBegun = false;

  constructor(
    calls: Calls,
    space: KeySpace,
    create: Init<api.WatchCreateRequest>,
    signal: AbortSignal | null,
  ) {
    this.#calls = calls;
    this.#space = space;
    this.#create = create;
    this.#next = create.startRevision ?? 0;
    this.#clusterId = calls.clusterId;
    // A watch may start at a future revision.
    this.#reached = Math.min(this.#next > 0 ? this.#next - 1 : Infinity, calls.seenRevision);
    this.#ended = new HangUp(Infinity, signal);
    const confirmed = new Promise<void>((resolve) => {
      this.#confirm = resolve;
    });
    this.#batches = this.#run();
    this.#first = this.#batches.next();
    this.created = Promise.race([confirmed, this.#first.then(() => {})]);
    // An iteration of the watch reports the error.
    this.created.catch(() => {});
  }

  /** The next event has at least this revision. */
  get nextRevision(): number {
    return this.#next;
  }

  /** All changes, grouped by revision, and progress notifications. */
  async *batches(): AsyncGenerator<WatchBatch, void, void> {
    try {
      for (;;) {
        const { done, value } = await (this.#takeFirst() ?? this.#batches.next());
        if (done) return;
        yield value;
      }
    } finally {
      this.cancel();
    }
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<WatchEvent, void, void> {
    for await (const { events } of this.batches()) yield* events;
  }

  /**
   * The events, with their values parsed as JSON. Only a validator checks their type.
   * @throws EtcdValueError, which ends the watch
   */
  async *json<T = unknown>(
    validator?: Validator<unknown, T>,
  ): AsyncGenerator<JsonWatchEvent<T>, void, void> {
    for await (const event of this) {
      const { type, kv } = event;
      if (type === 'delete') yield { ...event, type, value: null };
      else yield { ...event, type, value: validator ? await kv.json(validator) : kv.json<T>() };
    }
  }

  /** Ends the watch. Its iterations return. */
  cancel(): void {
    this.#ended.abort(CANCELED);
    void this.#batches.return().catch(() => {});
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cancel();
  }

  #takeFirst(): Promise<IteratorResult<WatchBatch, void>> | null {
    const first = this.#first;
    this.#first = null;
    return first;
  }

  async *#run(): AsyncGenerator<WatchBatch, void, void> {
    try {
      yield* this.#resume();
    } finally {
      this.#ended.done();
    }
  }

  async *#resume(): AsyncGenerator<WatchBatch, void, void> {
    const { signal } = this.#ended;
    for (let tries = 1; ; tries++) {
      try {
        for await (const response of this.#stream()) {
          if (response.created && !response.canceled) await this.#begun(response.header);
          const batch = this.#received(response);
          tries = 1;
          if (batch !== null) yield batch;
        }
      } catch (error) {
        if (signal.aborted && signal.reason === CANCELED) return;
        if (!isResumableOrLate(error) && !(this.#hasBegun && isIntercepted(error))) throw error;
      }
      if (signal.aborted && signal.reason === CANCELED) return;
      try {
        await sleep(backoffMs(tries), signal, this.#calls.closed);
      } catch (error) {
        if (error === CANCELED) return;
        throw error;
      }
    }
  }

  /** Asks for fragments and joins them, because a revision may exceed any limit of a message. */
  async *#stream(): AsyncGenerator<api.WatchResponse, void, void> {
    const createRequest = { ...this.#create, startRevision: this.#next, fragment: true };
    const { signal } = this.#ended;
    let fragments: (readonly api.Event[])[] = [];
    const responses = streamingCall(this.#calls, '/v3/watch', { createRequest }, { signal });
    for await (const response of responses) {
      fragments.push(response.events);
      if (response.fragment) continue;
      const events = fragments.length === 1 ? response.events : fragments.flat();
      fragments = [];
      yield { ...response, events };
    }
  }

  /**
   * @returns null if the response has nothing for the caller. @throws EtcdError when the watch is
   * over
   */
  #received(response: api.WatchResponse): WatchBatch | null {
    const { created, canceled, compactRevision, cancelReason, header, events } = response;
    if (canceled) {
      if (compactRevision > 0) throw new EtcdWatchCompactedError(compactRevision);
      const error = canceledError(cancelReason);
      if (isTokenInvalid(error)) throw afterRejection(this.#calls, error);
      // A server cancels a watch that it cannot serve now, or has no room for one that resumes.
      const mayPass = this.#hasBegun && error.code !== Code.permissionDenied;
      throw mayPass ? connectionLost(true, error) : error;
    }
    this.#hasBegun = true;
    if (created) return null;
    const revision = header?.revision ?? 0;
    // Drops events that the watch has already seen, in case a member repeats them.
    const fresh = events.filter(({ kv }) => (kv?.modRevision ?? 0) >= this.#next);
    const last = fresh.at(-1)?.kv?.modRevision;
    const seen = last ?? (events.length === 0 ? revision : 0);
    if (seen < this.#next) return null;
    this.#next = seen + 1;
    this.#reached = seen;
    return {
      revision: seen,
      events: fresh.map((event) => this.#event(event)),
      header: withToJson(header ?? null),
    };
  }

  /** @throws EtcdClusterReplacedError when the watch has seen revisions of another cluster */
  async #begun({ clusterId, revision }: Header = NO_HEADER): Promise<void> {
    const isOther = ![clusterId, 0n].includes(this.#clusterId) && clusterId !== 0n;
    // A member that is behind looks like a restored cluster. A linearizable read decides.
    const now = isOther || revision >= this.#reached ? revision : await this.#confirmedRevision();
    if (isOther || now < this.#reached) {
      if (this.#next > 0) throw new EtcdClusterReplacedError(now);
      this.#reached = now;
    }
    this.#clusterId = clusterId;
    this.#reached = Math.max(this.#reached, revision);
    // Fixes the start revision, so that the watch misses no change if the connection is lost.
    if (this.#next === 0) this.#next = this.#reached + 1;
    this.#confirm();
  }

  async #confirmedRevision(): Promise<number> {
    const { key = EMPTY_KV.key, rangeEnd } = this.#create;
    const request = { key, rangeEnd, limit: 1, keysOnly: true, withoutCount: true };
    const { signal } = this.#ended;
    const { header = NO_HEADER } = await this.#calls.unary('/v3/kv/range', request, { signal });
    return header.revision;
  }

  #event({ type, kv, prevKv }: api.Event): WatchEvent {
    const changed = new KeyValue(kv ?? EMPTY_KV, this.#space);
    return {
      type: type === 'DELETE' ? 'delete' : 'put',
      key: changed.key,
      kv: changed,
      previous: prevKv === undefined ? null : new KeyValue(prevKv, this.#space),
      revision: changed.modRevision,
    };
  }
}

/** @throws TypeError, also for the API's own spelling `PUT` */
function isPut(type: string): boolean {
  if (type === 'put' || type === 'delete') return type === 'put';
  throw new TypeError(`the type of an event is 'put' or 'delete', not ${type}`);
}

/** The abort reason when the caller cancels the watch. */
const CANCELED = Symbol('canceled');

type Header = Pick<api.ResponseHeader, 'clusterId' | 'revision'>;

const NO_HEADER: Header = { clusterId: 0n, revision: 0 };

const EMPTY_KV: api.KeyValue = {
  key: new Uint8Array(0),
  createRevision: 0,
  modRevision: 0,
  version: 0,
  value: new Uint8Array(0),
  lease: 0n,
};

/**
 * The error for the reason with which a server has canceled a watch. That of a permission has the
 * format of gRPC errors: "rpc error: code = X desc = message".
 */
function canceledError(reason: string): EtcdError {
  const [, code, words = reason] = /^rpc error: code = (\w+) desc = (.*)$/s.exec(reason) ?? [];
  // A new token would not help.
  if (code === 'PermissionDenied' || hasClass(words, 'denied') || words === '') {
    return new EtcdWatchCanceledError(Code.permissionDenied, words || 'canceled');
  }
  const isOfToken = code === 'Unauthenticated' || hasClass(words, 'noToken', 'staleToken');
  if (isOfToken) return errorOf(Code.unauthenticated, words);
  const isFull = hasClass(words, 'watchLimit', 'overloaded');
  const known = isFull ? Code.resourceExhausted : Code.invalidArgument;
  return new EtcdWatchCanceledError(known, words);
}
