import type { messages } from '../../client/index.ts';
import { compareBytes, equalBytes, mapKey } from '../../shared/lib/bytes.ts';
import { lockNameOf } from '../../shared/records/record.ts';
import type { LeaseTime } from '../ui/lease_time.ts';

/** A place in the queue for a lock or for the leadership of an election. */
export interface Place {
  readonly key: Uint8Array;
  readonly lease: bigint;
  /** The fencing token: the revision at which the key was created. */
  readonly token: number;
  /** What a candidate proclaims. That of a lock is empty. */
  readonly value: Uint8Array;
}

/** A lock or an election. The first place of its queue holds it. */
export interface LockState {
  readonly name: Uint8Array;
  readonly queue: readonly [Place, ...Place[]];
}

export interface LeaseState {
  readonly id: bigint;
  /** null: not read yet. */
  readonly time: LeaseTime | null;
  readonly keys: ReadonlyMap<string, Uint8Array>;
}

/** What ends with a lease. */
export interface LeaseEnd {
  /** The locks that it holds, with the place that gets each of them. */
  readonly released: readonly { readonly name: Uint8Array; readonly next: Place | null }[];
  /** The locks for which it waits. */
  readonly abandoned: readonly Uint8Array[];
  /** The other keys. */
  readonly deleted: readonly Uint8Array[];
}

/** Leases with their keys, and the locks among these, as far as they were read. */
export class LeaseBook {
  readonly #leases = new Map<bigint, { time: LeaseTime | null; keys: Map<string, Uint8Array> }>();
  /** The lease of each key. */
  readonly #owners = new Map<string, bigint>();
  readonly #places = new Map<string, Place>();
  #locks: readonly LockState[] | null = null;

  get leaseCount(): number {
    return this.#leases.size;
  }

  /** In the order of their names. */
  get locks(): readonly LockState[] {
    this.#locks ??= locksOf(this.#places.values());
    return this.#locks;
  }

  /** Leases without a place in any queue, in the order in which they were noted. */
  get otherLeases(): readonly LeaseState[] {
    return [...this.#leases.keys()].flatMap((id) => {
      const lease = this.lease(id);
      if (lease === null || [...lease.keys.keys()].some((key) => this.#places.has(key))) return [];
      return [lease];
    });
  }

  /** Leases whose time must be read. */
  get untimed(): readonly bigint[] {
    return [...this.#leases].flatMap(([id, { time }]) => (time === null ? [id] : []));
  }

  /** Keys whose form is that of a place in a queue, and which were not read. */
  get unread(): readonly Uint8Array[] {
    return [...this.#leases].flatMap(([id, { keys }]) =>
      [...keys].flatMap(([name, key]) =>
        !this.#places.has(name) && lockNameOf(key, id) !== null ? [key] : [],
      ),
    );
  }

  lease(id: bigint): LeaseState | null {
    const lease = this.#leases.get(id);
    return lease === undefined ? null : { id, ...lease };
  }

  lock(name: Uint8Array): LockState | null {
    return this.locks.find((lock) => equalBytes(lock.name, name)) ?? null;
  }

  /** Notes the response about a lease. A negative TTL means that the lease has ended. */
  noteLease(
    { ID: id, TTL, grantedTTL, keys }: messages.LeaseTimeToLiveResponse,
    readMs: number,
  ): void {
    if (TTL < 0) return this.removeLease(id);
    this.#leaseOf(id).time = { readMs, leftSeconds: TTL, grantedSeconds: grantedTTL };
    for (const key of keys) this.#attach(key, id);
  }

  notePut({ key, lease, createRevision: token, value }: messages.KeyValue): void {
    const name = mapKey(key);
    if (lease !== this.#owners.get(name)) this.noteDelete(key);
    if (lease === 0n) return;
    this.#attach(key, lease);
    if (lockNameOf(key, lease) === null) return;
    this.#places.set(name, { key, lease, token, value });
    this.#locks = null;
  }

  noteDelete(key: Uint8Array): void {
    const name = mapKey(key);
    const owner = this.#owners.get(name);
    if (owner === undefined) return;
    this.#owners.delete(name);
    const lease = this.#leases.get(owner);
    lease?.keys.delete(name);
    // It has probably ended, which only another read can tell.
    if (lease?.keys.size === 0) lease.time = null;
    if (this.#places.delete(name)) this.#locks = null;
  }

  removeLease(id: bigint): void {
    for (const key of [...(this.#leases.get(id)?.keys.values() ?? [])]) this.noteDelete(key);
    this.#leases.delete(id);
  }

  /** What ends if this lease ends now. */
  endOf(id: bigint): LeaseEnd {
    const released: LeaseEnd['released'][number][] = [];
    const abandoned: Uint8Array[] = [];
    const deleted: Uint8Array[] = [];
    for (const [name, key] of this.#leases.get(id)?.keys ?? []) {
      const place = this.#places.get(name);
      const lock = place && this.lock(lockNameOf(key, id) ?? key);
      if (!lock) deleted.push(key);
      else if (lock.queue[0] === place) {
        released.push({ name: lock.name, next: lock.queue[1] ?? null });
      } else abandoned.push(lock.name);
    }
    return { released, abandoned, deleted };
  }

  #attach(key: Uint8Array, lease: bigint): void {
    const name = mapKey(key);
    this.#owners.set(name, lease);
    this.#leaseOf(lease).keys.set(name, key);
  }

  #leaseOf(id: bigint) {
    const known = this.#leases.get(id);
    if (known !== undefined) return known;
    const added = { time: null, keys: new Map<string, Uint8Array>() };
    this.#leases.set(id, added);
    return added;
  }
}

function locksOf(places: Iterable<Place>): readonly LockState[] {
  const queues = new Map<string, [Place, ...Place[]]>();
  for (const place of places) {
    const name = lockNameOf(place.key, place.lease);
    if (name === null) continue;
    const queue = queues.get(mapKey(name));
    if (queue === undefined) queues.set(mapKey(name), [place]);
    else queue.push(place);
  }
  const locks = [...queues.values()].map((queue): LockState => {
    queue.sort((a, b) => a.token - b.token);
    return { name: lockNameOf(queue[0].key, queue[0].lease) ?? queue[0].key, queue };
  });
  return locks.sort((a, b) => compareBytes(a.name, b.name));
}
