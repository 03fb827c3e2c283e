import { EtcdError } from '../../shared/api/errors/error.ts';
import type { Event } from '../../shared/api/gen/kv_pb.ts';
import {
  WatchCreateRequest_FilterType as Filter,
  type ResponseHeader,
  type WatchCreateRequest,
  type WatchRequest,
  type WatchResponse,
} from '../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../shared/config.ts';
import { must } from '../../shared/lib/assert.ts';
import { ownBytes } from '../../shared/lib/bytes.ts';
import { isEmptyRange, keyRangeOf } from '../state/mvcc/key_range.ts';
import { fragmentsOf } from './fragments.ts';
import { decodeWatch, encodeWatch, type SavedStream, type WatchOptions } from './stream_state.ts';
import type { WatchHub } from './watch_hub.ts';
import type { Watcher, WatchSink, WatchSpec } from './watcher.ts';

/** The transport of a watch stream. */
export interface WatchTransport {
  send(response: WatchResponse): void;
  /**
   * Sends a part of a response. All parts but the last have `fragment` set.
   * @returns whether the transport holds the part in memory until it has further ones
   */
  sendPart(part: WatchResponse): boolean;
  /** The last part will not come. The client must not take the others for a complete response. */
  dropParts(): void;
  /** Whether the member's clients have too much to read. If so, calls back once there is room. */
  isCrowded?(callback: () => void): boolean;
  /** Bytes that the client has not received yet. */
  readonly bufferedBytes: number;
  /** Calls back once, in a later event, when the buffer is nearly empty. */
  drained(callback: () => void): void;
  /** The result of `save` has changed although nothing was sent. */
  changed(): void;
}

export interface StreamOptions {
  readonly hub: WatchHub;
  readonly transport: WatchTransport;
  /** The header of a response; without a revision for one that concerns none. */
  header(revision?: number): ResponseHeader;
  /** The revision of this member's state. */
  revision(): number;
  /** Returns why the caller may not watch this range, or null. */
  refuse(key: Uint8Array, rangeEnd: Uint8Array): string | null;
  /** Returns why an existing watch of this range must end, or null. */
  revoke(key: Uint8Array, rangeEnd: Uint8Array): string | null;
  /** The size limit of responses to a watch with `fragment`. */
  readonly frameBytesMax: number;
}

/** A watch of the stream. */
export interface StreamWatch extends WatchOptions {
  readonly id: bigint;
  readonly watcher: Watcher;
  /** The revision of its last event since the last progress interval; 0 if it has sent none. */
  eventRevision: number;
}

/** The watch id of a response that concerns no watch, or the whole stream. */
const NO_WATCH = -1n;
const KEY_ZERO = Uint8Array.of(0);
const RANGE_EMPTY = 'mvcc: watcher range is empty';
const ID_IN_USE = 'mvcc: duplicate watch ID provided on the WatchStream';

/** A stream of etcd's Watch service: several watches, requests in order, and their responses. */
export class WatchStream implements WatchSink {
  readonly #options: StreamOptions;
  readonly #watches = new Map<bigint, StreamWatch>();
  readonly #byWatcher = new Map<Watcher, StreamWatch>();
  /** The next id for a watch whose client chose none. */
  #nextId = 0n;
  /** The watcher that has sent a part of a revision, and the responses that wait for the rest. */
  #unfinished: { readonly watcher: Watcher; readonly waiting: WatchResponse[] } | null = null;
  /** Sends a requested progress notification; returns true once it was sent. */
  readonly #answerProgress = (): boolean => this.#sendProgress();
  /** The same for the last notification before a pause, which no later one would make up for. */
  readonly #notifyLate = (): boolean => {
    if (!this.#isCaughtUp) return false;
    this.notifyProgress(true);
    return true;
  };

  constructor(options: StreamOptions) {
    this.#options = options;
    options.hub.addSink(this);
  }

  /** Continues the stream of an earlier instance of the member. */
  static resume(saved: SavedStream, options: StreamOptions): WatchStream {
    const stream = new WatchStream(options);
    stream.#nextId = BigInt(saved.nextId);
    const isLost = stream.#isLost(saved);
    for (const watch of saved.watches) {
      const { id, options: own, next } = decodeWatch(watch);
      const span = saved.unfinished?.id === String(id) ? saved.unfinished.span : null;
      if (isLost) stream.#cancelLost(id);
      else if (span === null) stream.#open(id, own, next);
      else {
        const watcher = stream.#open(id, own, next + 1);
        stream.#unfinished = { watcher, waiting: [] };
        options.hub.resumeSpan(watcher, span);
      }
    }
    // Permissions may have changed while no instance had the stream.
    stream.recheck();
    return stream;
  }

  get size(): number {
    return this.#watches.size;
  }

  /** Whether any watch wants periodic progress notifications. */
  get wantsProgress(): boolean {
    for (const { progressNotify } of this.#watches.values()) if (progressNotify) return true;
    return false;
  }

  get bufferedBytes(): number {
    return this.#options.transport.bufferedBytes;
  }

  drained(callback: () => void): void {
    this.#options.transport.drained(callback);
  }

  isCrowded(callback: () => void): boolean {
    return this.#options.transport.isCrowded?.(callback) ?? false;
  }

  /** Another instance can continue neither a message nor responses that wait in memory. */
  get canSave(): boolean {
    if (this.#unfinished === null) return true;
    const { watcher, waiting } = this.#unfinished;
    return waiting.length === 0 && this.#watchOf(watcher).fragment;
  }

  /** @throws EtcdError if the client sends ever more requests and does not read */
  receive({ requestUnion: request }: WatchRequest): void {
    const waitingCount = this.#unfinished?.waiting.length ?? 0;
    if (waitingCount >= limits.streamRequestsMax) throw EtcdError.of('slowClient');
    if (request.case === 'createRequest') this.#create(request.value);
    if (request.case === 'cancelRequest') this.#cancel(request.value.watchId);
    if (request.case === 'progressRequest') this.#requestProgress();
  }

  /** Ends all watches, because the client has disconnected. */
  close(): void {
    const { hub } = this.#options;
    for (const { watcher } of this.#watches.values()) hub.remove(watcher);
    this.#watches.clear();
    this.#byWatcher.clear();
    this.#unfinished = null;
    hub.forgetProgress(this.#answerProgress);
    hub.forgetProgress(this.#notifyLate);
    hub.removeSink(this);
  }

  /** Cancels watches that their user may no longer have, after a change of permissions. */
  recheck(): void {
    for (const [id, { spec }] of this.#watches) {
      const reason = this.#options.revoke(spec.key, spec.rangeEnd ?? new Uint8Array(0));
      if (reason === null) continue;
      this.#remove(id);
      this.#send({ watchId: id, canceled: true, cancelReason: reason });
    }
  }

  /**
   * Notifies the idle watches that asked for progress notifications.
   * @param isLast also those whose recent events are from before the current revision
   */
  notifyProgress(isLast = false): void {
    const { hub } = this.#options;
    if (isLast && !this.#isCaughtUp) hub.awaitProgress(this.#notifyLate);
    if (!hub.hasRoom(this)) return;
    for (const [id, watch] of this.#watches) {
      if (!watch.progressNotify) continue;
      const idle = watch.eventRevision === 0 || (isLast && watch.eventRevision < hub.revision);
      watch.eventRevision = 0;
      if (idle && hub.hasProgress(watch.watcher)) this.#send({ watchId: id }, hub.revision);
    }
  }

  save(): SavedStream {
    const { hub } = this.#options;
    const watches = [...this.#watches].map(([id, watch]) =>
      encodeWatch(id, watch, hub.nextRevision(watch.watcher)),
    );
    const cluster = String(this.#options.header().clusterId);
    const saved = { nextId: String(this.#nextId), watches, cluster };
    if (this.#unfinished === null) return saved;
    const { watcher } = this.#unfinished;
    const span = { ...must(hub.spanOf(watcher), 'the rest of the revision') };
    return { ...saved, unfinished: { id: String(this.#watchOf(watcher).id), span } };
  }

  /**
   * Whether the cluster was restored since the stream was saved, so that its revisions belong to
   * another history. Revisions cannot tell, because this member may be behind the earlier instance.
   */
  #isLost({ cluster }: SavedStream): boolean {
    return cluster !== undefined && cluster !== String(this.#options.header().clusterId);
  }

  get #isCaughtUp(): boolean {
    const { hub } = this.#options;
    // A follower may fall asleep in the turn of its last entry, before the hub has distributed it.
    if (hub.revision < this.#options.revision()) return false;
    return hub.hasRoom(this) && [...this.#byWatcher.keys()].every(({ synced }) => synced);
  }

  /** Cancels like after a compaction: clients recover from that by reading the keys again. */
  #cancelLost(watchId: bigint): void {
    const compactRevision = BigInt(this.#options.revision() + 1);
    const cancelReason = 'the cluster was restored: the revisions of this watch are void';
    this.#send({ watchId, canceled: true, compactRevision, cancelReason });
  }

  events(watcher: Watcher, events: readonly Event[], revision: number): void {
    this.#sendEvents(watcher, events, true, revision);
  }

  piece(watcher: Watcher, events: readonly Event[], isLast: boolean): boolean {
    return this.#sendEvents(watcher, events, isLast, Number(events[0]?.kv?.modRevision));
  }

  /**
   * @param revision up to which the watcher has everything after these events. The header names it
   *   instead of the store's, because clients resume from there
   */
  #sendEvents(
    watcher: Watcher,
    events: readonly Event[],
    isLast: boolean,
    revision: number,
  ): boolean {
    const watch = this.#watchOf(watcher);
    const watchId = watch.id;
    watch.eventRevision = Number(events.at(-1)?.kv?.modRevision ?? 0);
    const { frameBytesMax, transport } = this.#options;
    if (!isLast) this.#unfinished ??= { watcher, waiting: [] };
    const isInParts = this.#unfinished !== null && !watch.fragment;
    const fragments = watch.fragment ? fragmentsOf(events, frameBytesMax) : [[...events]];
    let isHeld = false;
    fragments.forEach((part, i) => {
      const fragment = !isLast || (watch.fragment && i < fragments.length - 1);
      const response = this.#response({ watchId, events: part, fragment }, revision);
      if (isInParts) isHeld = transport.sendPart(response);
      else transport.send(response);
    });
    if (isLast) this.#sendWaiting();
    return isHeld;
  }

  compacted(watcher: Watcher, compactRevision: number): void {
    const watchId = this.#watchOf(watcher).id;
    this.#remove(watchId);
    // Without revision and reason, as in etcd: clients recognize it by the compact revision.
    this.#send({ watchId, canceled: true, compactRevision: BigInt(compactRevision) }, 0);
  }

  saveAgain(): void {
    if (this.#watches.size > 0) this.#options.transport.changed();
  }

  #create(request: WatchCreateRequest): void {
    const { hub, refuse } = this.#options;
    // Copies: a watch outlives the frame that brought it.
    const rangeEnd = ownBytes(request.rangeEnd);
    // An empty key means the smallest key.
    const key = request.key.length === 0 ? KEY_ZERO : ownBytes(request.key);
    const refusal = refuse(key, rangeEnd) ?? this.#objection(request, key);
    if (refusal !== null) return this.#refuse(refusal);
    if (this.#watches.size >= limits.watchesPerStreamMax) {
      return this.#refuse(EtcdError.of('tooManyStreamWatches').message);
    }
    const objection = hub.objection(key.length + rangeEnd.length);
    if (objection !== null) return this.#refuse(objection);
    const id = request.watchId === 0n ? this.#drawId() : request.watchId;
    const spec: WatchSpec = {
      key,
      rangeEnd,
      startRevision: Number(request.startRevision),
      prevKv: request.prevKv,
      withDeadlines: request.withDeadlines,
      noPut: request.filters.includes(Filter.NOPUT),
      noDelete: request.filters.includes(Filter.NODELETE),
    };
    const { progressNotify, fragment } = request;
    this.#open(id, { spec, progressNotify, fragment });
    this.#send({ watchId: id, created: true });
  }

  /** Returns why the watch cannot be created, in etcd's words, or null. */
  #objection({ rangeEnd, startRevision, watchId }: WatchCreateRequest, key: Uint8Array) {
    if (startRevision < 0n) return EtcdError.of('compacted').message;
    if (isEmptyRange(keyRangeOf(key, rangeEnd))) return RANGE_EMPTY;
    return this.#watches.has(watchId) && watchId !== 0n ? ID_IN_USE : null;
  }

  #refuse(cancelReason: string): void {
    this.#send({ watchId: NO_WATCH, created: true, canceled: true, cancelReason });
  }

  #drawId(): bigint {
    while (this.#watches.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #open(id: bigint, options: WatchOptions, savedNext?: number): Watcher {
    const watcher = this.#options.hub.add(options.spec, this, savedNext);
    const watch = { ...options, id, watcher, eventRevision: 0 };
    this.#watches.set(id, watch);
    this.#byWatcher.set(watcher, watch);
    return watcher;
  }

  #watchOf(watcher: Watcher): StreamWatch {
    return must(this.#byWatcher.get(watcher), 'a watcher of this stream');
  }

  #remove(id: bigint): void {
    const { watcher } = must(this.#watches.get(id), 'a watch of this stream');
    this.#options.hub.remove(watcher);
    this.#watches.delete(id);
    this.#byWatcher.delete(watcher);
    if (this.#unfinished?.watcher !== watcher) return;
    this.#options.transport.dropParts();
    this.#sendWaiting();
  }

  #sendWaiting(): void {
    if (this.#unfinished === null) return;
    const { waiting } = this.#unfinished;
    this.#unfinished = null;
    for (const response of waiting) this.#options.transport.send(response);
  }

  /** Ignores an unknown watch, as etcd does. */
  #cancel(watchId: bigint): void {
    if (!this.#watches.has(watchId)) return;
    this.#remove(watchId);
    this.#send({ watchId, canceled: true });
  }

  /** Several requests get one response if they arrive before it. */
  #requestProgress(): void {
    if (!this.#sendProgress()) this.#options.hub.awaitProgress(this.#answerProgress);
  }

  /**
   * Sends one response for the whole stream, once each of its watches has everything up to the
   * response's revision. Without watches there is none.
   */
  #sendProgress(): boolean {
    const { hub } = this.#options;
    if (this.#watches.size === 0) return true;
    if (!hub.hasRoom(this)) return false;
    for (const { watcher } of this.#watches.values()) if (!hub.hasProgress(watcher)) return false;
    this.#send({ watchId: NO_WATCH }, hub.revision);
    return true;
  }

  #send(fields: Partial<WatchResponse>, revision = this.#options.revision()): void {
    const response = this.#response(fields, revision);
    if (this.#unfinished === null) this.#options.transport.send(response);
    else this.#unfinished.waiting.push(response);
  }

  #response(fields: Partial<WatchResponse>, revision: number): WatchResponse {
    // A literal, because create() would double the cost of the response.
    return {
      $typeName: 'etcdserverpb.WatchResponse',
      header: revision === 0 ? this.#options.header() : this.#options.header(revision),
      watchId: 0n,
      created: false,
      canceled: false,
      compactRevision: 0n,
      cancelReason: '',
      fragment: false,
      events: [],
      ...fields,
    };
  }
}
