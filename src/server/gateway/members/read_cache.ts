import { sha256 } from '@noble/hashes/sha2.js';
import type { CallContext, CallReply } from '../../../shared/api/call.ts';
import { hasClass } from '../../../shared/api/errors/classify.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import { decodeError, httpStatusOf } from '../../../shared/api/errors/error_body.ts';
import {
  boundMs,
  type Copy,
  type Freshness,
  mayAnswer,
  mayStandIn,
  reachesFloor,
  type Source,
} from '../../../shared/api/freshness.ts';
import { takesFreshness } from '../../../shared/api/methods.ts';
import { limits } from '../../../shared/config.ts';
import { mapKey, utf8 } from '../../../shared/lib/bytes.ts';
import { Cache } from '../../../shared/lib/lru_cache.ts';

/** What the cache needs from its platform. */
export interface CacheHost {
  nowMs(): number;
  /** The result of the work, or 'late' after that time. */
  within<T>(ms: number, work: Promise<T>): Promise<T | 'late'>;
}

/** A unary call, as a door has received it. */
export interface CachedCall {
  /** Stands for the cluster by its identity. */
  readonly cluster: object;
  readonly path: string;
  readonly body: string;
  readonly context: CallContext;
  /** Calls a replica or a member. @throws EtcdError */
  send(context: CallContext): Promise<CallReply>;
  /** Lets work go on after the response. Without it, no entry is refreshed before its end. */
  readonly background?: { waitUntil(work: Promise<unknown>): void } | undefined;
}

/** Only plain data: a promise or a stream belongs to the request that has made it. */
interface Entry extends Omit<Copy, 'ageMs'> {
  readonly reply: CallReply;
  /** The response has every write that finished before this time. */
  readonly provenMs: number;
  readonly receivedMs: number;
  /** When the token of the request expires. */
  readonly endsMs: number;
  /** No further refresh begins before this time. */
  markedUntilMs: number;
  /** The cluster counts as unreachable until this time. */
  failingUntilMs: number;
}

/**
 * Answers bounded and leased reads in the isolate, from the responses to earlier ones. An entry
 * serves only the same request, with the same credential, to the same cluster. So a user who has
 * lost a permission sees only what it has seen before, and only within the bound.
 */
export class ReadCache {
  readonly #host: CacheHost;
  readonly #entries = new Cache<Entry>(Number.POSITIVE_INFINITY, limits.readCacheBytesMax);
  readonly #clusters = new WeakMap<object, number>();
  #clusterCount = 0;

  constructor(host: CacheHost) {
    this.#host = host;
  }

  get bytes(): number {
    return this.#entries.bytes;
  }

  /** Serves the call from an entry, or else sends it. @throws what `send` throws */
  async read(call: CachedCall): Promise<CallReply> {
    const wanted = call.context.freshness;
    if (wanted === undefined || !takesFreshness(call.path)) return call.send(call.context);
    const key = this.#keyOf(call);
    const entry = this.#entries.get(key);
    const copy = entry && this.#copyOf(entry);
    if (!entry || !copy) return this.#fetch(key, call, call.context);
    if (mayAnswer(wanted, copy)) {
      const isDue = copy.ageMs >= 0.75 * boundMs(wanted, copy.readLeaseMs);
      if (isDue) this.#refresh(key, entry, call, wanted);
      return replyOf(entry, copy, 'isolate');
    }
    if (!mayStandIn(wanted, copy)) return this.#fetch(key, call, call.context);
    return this.#fetchOrStale(key, entry, call, wanted);
  }

  #keyOf({ cluster, path, body, context }: CachedCall): string {
    if (!this.#clusters.has(cluster)) this.#clusters.set(cluster, this.#clusterCount++);
    const credential = mapKey(sha256(utf8(credentialOf(context))));
    const form = `${context.pieces} ${context.utf8}`;
    return `${this.#clusters.get(cluster)} ${credential} ${form} ${path} ${body}`;
  }

  /** What the entry proves now; null if its token has expired. */
  #copyOf({ clusterId, revision, readLeaseMs, provenMs, endsMs }: Entry): Copy | null {
    const nowMs = this.#host.nowMs();
    if (nowMs >= endsMs) return null;
    return { clusterId, revision, readLeaseMs, ageMs: Math.ceil(nowMs - provenMs) };
  }

  /** Makes a call of its own, because no request may wait for the promise of another. */
  async #fetch(key: string, call: CachedCall, context: CallContext): Promise<CallReply> {
    const sentMs = this.#host.nowMs();
    try {
      const reply = await call.send(context);
      if (reply.status === 200) this.#keep(key, reply, sentMs);
      else this.#failed(key, statusOfReply(reply), context);
      return reply;
    } catch (error) {
      this.#failed(key, statusOf(error), context);
      throw error;
    }
  }

  /** Only a read has a provenance, so the cache never keeps or repeats a write. */
  #keep(key: string, reply: CallReply, sentMs: number): void {
    const { provenance } = reply;
    const bytes = limits.readCacheEntryOverheadBytes + sizeOf(key) + sizeOfReply(reply);
    if (!provenance || bytes > limits.readCacheEntryBytesMax) return this.#entries.delete(key);
    const { clusterId, revision, readLeaseMs, credentialMs = Infinity } = provenance;
    const entry: Entry = {
      reply,
      clusterId,
      revision,
      readLeaseMs,
      provenMs: sentMs - provenance.ageMs,
      receivedMs: this.#host.nowMs(),
      endsMs: sentMs + credentialMs,
      markedUntilMs: 0,
      failingUntilMs: 0,
    };
    const known = this.#entries.get(key);
    if (known === undefined || replaces(entry, known)) this.#entries.set(key, entry, bytes);
  }

  /**
   * An entry outlasts an outage, but not a denial or the deletion of its cluster. A caller can
   * cause errors of its own, by its floor, its deadline or a limit, which say nothing about it.
   */
  #failed(key: string, status: number, { freshness = {}, timeoutMs }: CallContext): void {
    const entry = this.#entries.get(key);
    if (!entry || (status === 400 && !reachesFloor(freshness, entry))) return;
    if (status === 429) return;
    if (!isOutage(status)) return this.#entries.delete(key);
    if (timeoutMs === null) entry.failingUntilMs = this.#host.nowMs() + 2 * limits.refreshMarkMs;
  }

  #refresh(key: string, entry: Entry, call: CachedCall, wanted: Freshness): void {
    const nowMs = this.#host.nowMs();
    if (!call.background || nowMs < entry.markedUntilMs) return;
    entry.markedUntilMs = nowMs + limits.refreshMarkMs;
    // A copy that is nearly as old as the entry would gain nothing.
    const maxStalenessMs = Math.ceil(boundMs(wanted, entry.readLeaseMs) / 4);
    const freshness = { ...wanted, maxStalenessMs };
    const context = { ...call.context, freshness, timeoutMs: null, idempotency: undefined };
    abandon(call, this.#fetch(key, call, context));
  }

  /**
   * A cluster without a quorum responds only when the client has given up, so silence counts as an
   * outage. The client's deadline does not: with a short one, a user would never get its denial.
   */
  async #fetchOrStale(
    key: string,
    entry: Entry,
    call: CachedCall,
    wanted: Freshness,
  ): Promise<CallReply> {
    const stale = (): CallReply | null => {
      const known = this.#entries.get(key);
      const copy = known && this.#copyOf(known);
      return copy && mayStandIn(wanted, copy) ? replyOf(known, copy, 'stale') : null;
    };
    const atOnce = this.#host.nowMs() < entry.failingUntilMs && stale();
    if (atOnce) {
      this.#refresh(key, entry, call, wanted);
      return atOnce;
    }
    const context = { ...call.context, timeoutMs: null };
    const fetched = this.#fetch(key, call, context);
    const responded = fetched.then(statusOfReply, statusOf);
    const isFailing = this.#host.within(limits.stalePatienceMs, responded).then((status) => {
      if (status === 'late') this.#failed(key, 504, context);
      return status === 'late' || isOutage(status);
    });
    // Later reads need the result even if this client gives up.
    call.background?.waitUntil(isFailing);
    const instead = (await isFailing) && stale();
    if (!instead) return fetched;
    abandon(call, fetched);
    return instead;
  }
}

/** Finishes a call whose reply no client reads. */
function abandon({ background }: CachedCall, fetched: Promise<CallReply>): void {
  const release = ({ content }: CallReply) =>
    content && 'cancel' in content.body ? content.body.cancel() : undefined;
  const finished = fetched.then(release).catch(() => {});
  background?.waitUntil(finished);
}

/** Everything by which a member decides what the caller may read. */
function credentialOf({ token, admission }: CallContext): string {
  // A sponsor also has the time of its last check, which changes nothing.
  return JSON.stringify([token, admission && { ...admission, sponsor: admission.sponsor?.token }]);
}

/** Responses may overtake each other. */
function replaces(entry: Entry, known: Entry): boolean {
  const isComparable = entry.clusterId === known.clusterId && entry.revision !== known.revision;
  if (!isComparable) return entry.provenMs >= known.provenMs;
  // A cluster that has lost its data may begin again under the same id.
  return entry.revision > known.revision || entry.provenMs > known.receivedMs;
}

function replyOf({ reply }: Entry, copy: Copy, source: Source): CallReply {
  return { ...reply, provenance: { ...copy, source } };
}

/** Of the errors with the status 429, only that of a member under too much load is an outage. */
function statusOfReply({ status, body }: CallReply): number {
  return status === 429 && hasClass(decodeError(body).message, 'overloaded') ? 503 : status;
}

function statusOf(error: unknown): number {
  return error instanceof EtcdError ? httpStatusOf(error.code) : 500;
}

function isOutage(status: number): boolean {
  return status >= 500 || status === 408;
}

/** A stream can be read only once. */
function sizeOfReply({ body, content }: CallReply): number {
  if (content === undefined) return sizeOf(body);
  return content.body instanceof Uint8Array ? content.body.buffer.byteLength : Infinity;
}

/** The runtime takes two bytes for each character of a text that is not all Latin-1. */
function sizeOf(text: string): number {
  return /[\u0100-\uffff]/.test(text) ? 2 * text.length : text.length;
}
