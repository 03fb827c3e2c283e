import {
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { assert } from '../../../shared/lib/assert.ts';
import { bytesOfMapKey, mapKey } from '../../../shared/lib/bytes.ts';
import type { KeyRange } from '../store/table_store.ts';
import type { Change } from './change.ts';
import type { KeyCounts } from './key_counts.ts';
import type { KeyVersion } from './key_version.ts';

interface Entry {
  readonly name: string;
  readonly created: number;
}

/** The memory of an entry besides its key. */
const ENTRY_BYTES = 72;

/** Whether the request asks for a few of the oldest or youngest keys, as those of locks do. */
export function asksForEnd(request: RangeRequest): boolean {
  const { sortTarget, limit, minModRevision, maxModRevision } = request;
  const isFew = limit > 0n && limit <= limits.creationOrderLimitMax;
  return sortTarget === SortTarget.CREATE && isFew && !minModRevision && !maxModRevision;
}

/** What a scan would select, with ties in key order. */
export interface Selection {
  readonly names: readonly string[];
  readonly more: boolean;
  /** Of the whole range; null if the order does not know it. */
  readonly count: number | null;
}

/**
 * The keys of one range, by their create revisions. If memory has no room for all, it has those of
 * a window of revisions, around the place of the last request.
 */
export class CreationOrder {
  readonly start: string;
  readonly end: string | null;
  /** It knows the keys of every revision from this one on. */
  since: number;
  bytes: number;
  /** The number of its last request, among those for all orders. */
  usedAt = 0;
  /** The live keys of the range, inside and outside the window. */
  total = 0;
  /** The first and the last create revision of the window. */
  #from = 0;
  #to = Number.POSITIVE_INFINITY;
  /** No key outside the window is younger. */
  #youngestOutside = 0;
  /** The create revision at which the last request began. */
  #place: number;
  #live: Entry[] = [];
  readonly #deleted: (Entry & { readonly deleted: number })[] = [];

  constructor({ start, end }: KeyRange, request: RangeRequest, revision: number) {
    this.start = mapKey(start);
    this.end = end && mapKey(end);
    this.since = revision;
    this.bytes = start.length + (end?.length ?? 0);
    this.#place = placeOf(request);
  }

  get length(): number {
    return this.#live.length;
  }

  /** Whether this order has all of the other's range, or begins where the other has run out. */
  replaces(other: CreationOrder): boolean {
    const isWhole = this.#from === 0 && this.#to === Number.POSITIVE_INFINITY;
    const follows = this.#place >= other.#from - 1 && this.#place <= other.#to + 1;
    return this.start === other.start && this.end === other.end && (isWhole || follows);
  }

  covers(name: string): boolean {
    return name >= this.start && (this.end === null || name < this.end);
  }

  /** Adds a key of the first scan. `catchUp` must follow. */
  collect({ key, createRevision }: KeyVersion, bytesMax: number): void {
    this.add(mapKey(key), createRevision);
    if (this.bytes <= bytesMax) return;
    this.#sort();
    this.shrink();
  }

  /**
   * Ends the first scan, in whose pauses commands may have changed keys.
   * @param created by name: the present create revisions of those keys, or null for deleted ones
   * @param growth by how many the keys of the range have grown
   */
  catchUp(created: ReadonlyMap<string, number | null>, growth: number, revision: number): void {
    const total = this.total + growth;
    this.#retain(({ name }) => !created.has(name));
    for (const [name, at] of created) if (at !== null) this.add(name, at);
    this.#sort();
    this.total = total;
    this.since = revision;
  }

  add(name: string, created: number): void {
    this.total++;
    if (this.#has(created)) {
      this.#live.push({ name, created });
      this.bytes += bytesOf(name);
    } else this.#youngestOutside = Math.max(this.#youngestOutside, created);
  }

  remove(name: string, created: number, deleted: number): void {
    this.total--;
    if (this.#has(created)) {
      let at = this.#countBefore(created);
      while (at < this.length && this.#live[at]?.name !== name) at++;
      assert(at < this.length, 'an order has every key of its window');
      this.#live.splice(at, 1);
    } else this.bytes += bytesOf(name);
    this.#deleted.push({ name, created, deleted });
    if (this.#deleted.length > limits.creationOrderDeletionsMax) this.#forgetDeletions(1);
  }

  /** Gives up a quarter of its keys, those farthest from the last request. */
  shrink(): void {
    this.#forgetDeletions(Math.ceil(this.#deleted.length / 2));
    const kept = Math.floor((3 / 4) * this.length);
    const middle = this.#countBefore(this.#place);
    const first = Math.max(0, Math.min(middle - Math.ceil(kept / 2), this.length - kept));
    const [before, behind] = [this.#live[first - 1], this.#live[first + kept]];
    if (before) this.#from = before.created + 1;
    if (behind) this.#to = behind.created - 1;
    const youngest = behind ? this.#live.at(-1) : before;
    this.#youngestOutside = Math.max(this.#youngestOutside, youngest?.created ?? 0);
    this.#retain(({ created }) => this.#has(created));
  }

  /** @returns null if the response may have keys that the order does not know */
  select(request: RangeRequest, revision: number): Selection | null {
    const limit = Number(request.limit);
    const wantedMin = Number(request.minCreateRevision);
    const wantedMax = Math.min(Number(request.maxCreateRevision) || revision, revision);
    const [min, max] = [Math.max(wantedMin, this.#from), Math.min(wantedMax, this.#to)];
    const sign = request.sortOrder === SortOrder.DESCEND ? -1 : 1;
    const hasFirst = sign > 0 ? min === wantedMin : max === wantedMax;
    if (revision < this.since || !hasFirst) return null;
    let [from, to] = [this.#countBefore(min), this.#countBefore(max + 1)];
    // One key beyond the limit sets `more`. The keys of one transaction are in no order.
    const last = to - from > limit && this.#live[sign > 0 ? from + limit : to - 1 - limit];
    if (last && sign > 0) to = this.#countBefore(last.created + 1);
    else if (last) from = this.#countBefore(last.created);
    const gone = this.#deleted.filter((key) => key.deleted > revision && key.created <= revision);
    const found = this.#live
      .slice(from, to)
      .concat(gone.filter(({ created }) => created >= min && created <= max))
      .sort((a, b) => sign * (a.created - b.created) || (a.name < b.name ? -1 : 1));
    const more = found.length > limit;
    if (!more && (min !== wantedMin || max !== wantedMax)) return null;
    this.#place = placeOf(request);
    const younger = this.length - this.#countBefore(revision + 1);
    const count = revision < this.#youngestOutside ? null : this.total - younger + gone.length;
    return { names: found.slice(0, limit).map(({ name }) => name), more, count };
  }

  #has(created: number): boolean {
    return created >= this.#from && created <= this.#to;
  }

  #sort(): void {
    this.#live.sort((a, b) => a.created - b.created);
  }

  #retain(isKept: (entry: Entry) => boolean): void {
    for (const entry of this.#live) if (!isKept(entry)) this.bytes -= bytesOf(entry.name);
    this.#live = this.#live.filter(isKept);
  }

  #forgetDeletions(count: number): void {
    for (const { name, deleted } of this.#deleted.splice(0, count)) {
      this.since = deleted;
      this.bytes -= bytesOf(name);
    }
  }

  #countBefore(created: number): number {
    let [low, high] = [0, this.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#live[middle] as Entry).created < created) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function bytesOf(name: string): number {
  return ENTRY_BYTES + name.length;
}

function placeOf({ sortOrder, minCreateRevision, maxCreateRevision }: RangeRequest): number {
  if (sortOrder !== SortOrder.DESCEND) return Number(minCreateRevision);
  return Number(maxCreateRevision) || Number.POSITIVE_INFINITY;
}

/** What the orders need to know of the store. */
interface Keys {
  readonly currentRevision: number;
  readonly counts: KeyCounts;
  summary(key: Uint8Array): { readonly createRevision: number } | null;
}

/**
 * Each contender of a lock or an election asks for the oldest key of the queue, and for the one
 * before its own. So the store keeps the order that the first such read has found, and updates it
 * with each change. It is only a cache: a scan gives the same response.
 *
 * Orders that exceed the memory shrink, so a long queue costs one scan for each window of keys. A
 * range that is read at several places has an order for each.
 */
export class CreationOrders {
  /** The least recently used is first. */
  #orders: CreationOrder[] = [];
  #requests = 0;
  readonly bytesMax: number;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#orders.reduce((sum, order) => sum + order.bytes, 0);
  }

  select(range: KeyRange, request: RangeRequest, revision: number): Selection | null {
    const [start, end] = [mapKey(range.start), range.end && mapKey(range.end)];
    for (let at = this.#orders.length - 1; at >= 0; at--) {
      const order = this.#orders[at] as CreationOrder;
      const selection =
        order.start === start && order.end === end && order.select(request, revision);
      if (!selection) continue;
      order.usedAt = ++this.#requests;
      this.#orders.push(...this.#orders.splice(at, 1));
      return selection;
    }
    return null;
  }

  /** @param order has collected all keys of the range at its revision, for this request */
  keep(order: CreationOrder, range: KeyRange, request: RangeRequest, keys: Keys): void {
    const { currentRevision, counts } = keys;
    // In a pause, another read may have kept its order.
    if (order.total < limits.creationOrderKeysMin || this.select(range, request, currentRevision))
      return;
    const growths = order.since < currentRevision ? counts.growthsSince(order.since, range) : [];
    if (growths === null || growths.length > limits.creationOrderCatchUpMax) return;
    const createdOf = (name: string) => keys.summary(bytesOfMapKey(name))?.createRevision ?? null;
    order.catchUp(
      new Map(growths.map(({ name }) => [name, createdOf(name)])),
      growths.reduce((sum, { by }) => sum + by, 0),
      currentRevision,
    );
    order.usedAt = ++this.#requests;
    this.#orders = [...this.#orders.filter((other) => !order.replaces(other)), order];
    this.#trim();
  }

  changed(name: string, { version, previous }: Change): void {
    if (previous !== null && !version.deleted) return;
    let isCovered = false;
    for (const order of this.#orders) {
      if (!order.covers(name)) continue;
      isCovered = true;
      if (previous === null) order.add(name, version.createRevision);
      else order.remove(name, previous.createRevision, version.modRevision);
    }
    if (isCovered) this.#trim();
  }

  /** A change of the key was taken back. */
  forget(name: string): void {
    this.#orders = this.#orders.filter((order) => !order.covers(name));
  }

  /** Orders that are used in turn get equal shares. One that misses rounds gives way to them. */
  #trim(): void {
    for (;;) {
      const orders = this.#orders.filter(({ length }) => length > 0);
      this.#orders = orders.slice(-limits.creationOrdersMax);
      if (this.bytes <= this.bytesMax) return;
      const weightOf = ({ bytes, usedAt }: CreationOrder) =>
        bytes * Math.ceil((this.#requests + 1 - usedAt) / orders.length);
      this.#orders.reduce((a, b) => (weightOf(a) > weightOf(b) ? a : b)).shrink();
    }
  }
}
