import {
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { assert } from '../../../shared/lib/assert.ts';
import { mapKey } from '../../../shared/lib/bytes.ts';
import type { KeyRange } from '../store/table_store.ts';
import type { Change } from './change.ts';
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

/** The keys of one range, by their create revisions. */
export class CreationOrder {
  readonly start: string;
  readonly end: string | null;
  /** It knows the keys of every revision from this one on. */
  since: number;
  bytes: number;
  readonly #live: Entry[] = [];
  readonly #deleted: (Entry & { readonly deleted: number })[] = [];

  constructor({ start, end }: KeyRange, revision: number) {
    this.start = mapKey(start);
    this.end = end && mapKey(end);
    this.since = revision;
    this.bytes = start.length + (end?.length ?? 0);
  }

  get length(): number {
    return this.#live.length;
  }

  covers(name: string): boolean {
    return name >= this.start && (this.end === null || name < this.end);
  }

  /** Adds a key of the first scan, unless the order is too large to be kept. `sort` must follow. */
  collect({ key, createRevision }: KeyVersion, bytesMax: number): void {
    if (this.bytes <= bytesMax) this.append(mapKey(key), createRevision);
  }

  sort(): void {
    this.#live.sort((a, b) => a.created - b.created);
  }

  append(name: string, created: number): void {
    this.#live.push({ name, created });
    this.bytes += ENTRY_BYTES + name.length;
  }

  remove(name: string, created: number, deleted: number): void {
    let at = this.#countBefore(created);
    while (at < this.length && this.#live[at]?.name !== name) at++;
    assert(at < this.length, 'an order has every key of its range');
    this.#live.splice(at, 1);
    const isFull =
      this.#deleted.push({ name, created, deleted }) > limits.creationOrderDeletionsMax;
    const forgotten = isFull && this.#deleted.shift();
    if (!forgotten) return;
    this.since = forgotten.deleted;
    this.bytes -= ENTRY_BYTES + forgotten.name.length;
  }

  /** The keys that a scan at the revision would select, with ties in key order. */
  select(request: RangeRequest, revision: number) {
    const limit = Number(request.limit);
    const min = Number(request.minCreateRevision);
    const max = Math.min(Number(request.maxCreateRevision) || revision, revision);
    const sign = request.sortOrder === SortOrder.DESCEND ? -1 : 1;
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
    return {
      names: found.slice(0, limit).map(({ name }) => name),
      more: found.length > limit,
      count: this.#countBefore(revision + 1) + gone.length,
    };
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

/**
 * Each contender of a lock or an election asks for the oldest key of the queue, and for the one
 * before its own. So the store keeps the order that the first such read has found, and updates it
 * with each change. It is only a cache: a scan gives the same response.
 */
export class CreationOrders {
  /** The least recently used is first. */
  #orders: CreationOrder[] = [];
  readonly bytesMax: number;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  find(range: KeyRange): CreationOrder | null {
    const [start, end] = [mapKey(range.start), range.end && mapKey(range.end)];
    const at = this.#orders.findLastIndex((order) => order.start === start && order.end === end);
    if (at < 0) return null;
    this.#orders.push(...this.#orders.splice(at, 1));
    return this.#orders.at(-1) ?? null;
  }

  /** @param order has collected the present keys of a range that has no order yet */
  keep(order: CreationOrder): void {
    if (order.length < limits.creationOrderKeysMin || order.bytes > this.bytesMax) return;
    order.sort();
    this.#orders.push(order);
    this.#trim();
  }

  changed(name: string, { version, previous }: Change): void {
    if (previous !== null && !version.deleted) return;
    let isCovered = false;
    for (const order of this.#orders) {
      if (!order.covers(name)) continue;
      isCovered = true;
      if (previous === null) order.append(name, version.createRevision);
      else order.remove(name, previous.createRevision, version.modRevision);
    }
    if (isCovered) this.#trim();
  }

  /** A change of the key was taken back. */
  forget(name: string): void {
    this.#orders = this.#orders.filter((order) => !order.covers(name));
  }

  #trim(): void {
    const orders = this.#orders.filter(({ length }) => length > 0).slice(-limits.creationOrdersMax);
    let bytes = orders.reduce((sum, order) => sum + order.bytes, 0);
    while (bytes > this.bytesMax) bytes -= orders.shift()?.bytes ?? 0;
    this.#orders = orders;
  }
}
