import type { KeyValue, RangeRequest } from '../shared/api/gen/messages.ts';
import {
  awaitRevocation,
  blockedBy,
  contend,
  type Enter,
  isData,
  unlessBlocked,
} from './contest.ts';
import { EtcdLockFailedError, EtcdLockHeldError } from './error.ts';
import type { EncodedRange, KeySpace } from './key_space.ts';
import { type Comparison, comparison } from './kv/txn.ts';
import { Lease } from './lease.ts';
import type { LeaseId } from './lease_id.ts';
import type { Limits } from './limits.ts';
import type { CallOptions } from './options.ts';
import type { Calls } from './transport/calls.ts';
import type { Init } from './transport/channel.ts';
import { waitingCall } from './transport/long_calls.ts';

/** How long a lock survives a holder that has crashed, in seconds. */
const TTL_SECONDS = 30;

/**
 * Configures a lock, and acquires it. Every key below `<name>/` counts as a holder, so keep data
 * elsewhere. A call that such a key would block for ever fails, and names the key.
 */
export class LockBuilder {
  readonly #calls: Calls;
  readonly #space: KeySpace;
  readonly #name: string;
  #ttlSeconds = TTL_SECONDS;

  constructor(calls: Calls, space: KeySpace, name: string) {
    this.#calls = calls;
    this.#space = space;
    this.#name = name;
  }

  /** How long the lock survives a holder that has crashed, in seconds. 30 by default. */
  ttl(seconds: number): this {
    this.#ttlSeconds = seconds;
    return this;
  }

  /** Waits until it holds the lock, or until the limits of the options. @throws EtcdError */
  async acquire(options: CallOptions = {}): Promise<Lock> {
    const limits = this.#calls.limits(options, 0);
    return this.#contend(limits, (lease, own) => this.#acquireWith(lease, own));
  }

  /**
   * Acquires the lock if it is free, without waiting for it. @throws EtcdLockHeldError if another
   * client holds it
   */
  async tryAcquire(options: CallOptions = {}): Promise<Lock> {
    const limits = this.#calls.limits(options);
    // The lock is often held, and this read needs no lease.
    const holder = await this.#holder(limits);
    if (holder) throw this.#heldBy(holder);
    return this.#contend(limits, (lease, own) => this.#takeWith(lease, own));
  }

  /**
   * Continues to hold a lock that another client acquired, by the id of its lease: `lock.lease.id`.
   * Renews the lease. @throws EtcdLockFailedError if the lock is lost
   */
  async resume(id: LeaseId, options: CallOptions = {}): Promise<Lock> {
    const limits = this.#calls.limits(options);
    const lease = new Lease(this.#calls, this.#space, 0, {}, id);
    const holder = await this.#holder(limits);
    if (holder?.lease !== lease.id) {
      throw new EtcdLockFailedError(`the lease ${id} does not hold the lock ${this.#name}`);
    }
    await lease.grant(limits);
    return new Lock(holder.key, holder.createRevision, lease);
  }

  /**
   * Runs a function while it holds the lock. The lock's signal fires if the lock is lost before the
   * end. The limits of the options apply to the wait for the lock, and again to its release, but
   * not to the function. After the signal, the release still has three seconds.
   */
  async do<T>(work: (lock: Lock) => T | Promise<T>, options: CallOptions = {}): Promise<T> {
    const lock = await this.acquire(options);
    try {
      return await work(lock);
    } finally {
      // A failed release is no error: a caller that loses the result would repeat the work.
      const released = lock.release({ timeoutMs: options.timeoutMs || undefined });
      await awaitRevocation(released, { signal: options.signal, deadlineMs: Infinity });
    }
  }

  #contend(limits: Limits, enter: Enter<Lock>): Promise<Lock> {
    return contend(this.#calls, this.#space, this.#ttlSeconds, limits, enter);
  }

  async #acquireWith(lease: Lease, limits: Limits): Promise<Lock> {
    const name = this.#space.full(this.#name);
    const id = await lease.grantFor(name, limits);
    const request = { name, lease: id };
    const waiting = waitingCall(this.#calls, '/v3/lock/lock', request, limits);
    const { key } = await unlessBlocked(this.#calls, request, limits, waiting);
    const { kvs } = await this.#calls.unary('/v3/kv/range', { key }, limits);
    const [kv] = kvs;
    if (kv === undefined || kv.lease !== id) throw new EtcdLockFailedError();
    return new Lock(key, kv.createRevision, lease);
  }

  /** Joins the queue only if it is empty, with the key that the server would create. */
  async #takeWith(lease: Lease, limits: Limits): Promise<Lock> {
    const id = await lease.grant(limits);
    const key = this.#space.full(`${this.#name}/${id.toString(16)}`);
    const oldest = { requestRange: this.#oldest };
    const request = {
      compare: [{ ...this.#queue, target: 'CREATE', result: 'EQUAL', createRevision: 0 }],
      success: [{ requestPut: { key, lease: id } }, oldest],
      failure: [oldest],
    } as const;
    // A repeated attempt finds the key of an earlier one, so the oldest key decides.
    const options = { ...limits, idempotent: true };
    const { responses } = await this.#calls.unary('/v3/kv/txn', request, options);
    const holder = responses.at(-1)?.responseRange?.kvs[0];
    if (holder?.lease !== id) throw this.#heldBy(holder);
    return new Lock(key, holder.createRevision, lease);
  }

  #heldBy(holder?: KeyValue): Error {
    return holder && isData(holder) ? blockedBy(holder) : new EtcdLockHeldError(this.#name);
  }

  /** The keys of the holder and of the clients that wait. */
  get #queue(): EncodedRange {
    return this.#space.prefix(`${this.#name}/`);
  }

  /** Reads the oldest key of the queue. */
  get #oldest(): Init<RangeRequest> {
    return {
      ...this.#queue,
      sortTarget: 'CREATE',
      sortOrder: 'ASCEND',
      withDeadlines: true,
      limit: 1,
    };
  }

  /** The key of the holder. */
  async #holder(limits: Limits): Promise<KeyValue | undefined> {
    return (await this.#calls.unary('/v3/kv/range', this.#oldest, limits)).kvs[0];
  }
}

/**
 * A lock that the client holds. `await using lock = await etcd.lock('name').acquire()` releases it
 * at the end of the block.
 */
export class Lock {
  /** The lock's key. It exists as long as the lock is held. */
  readonly key: Uint8Array;
  /**
   * A number that rises from holder to holder. The guarded resource should reject a holder whose
   * token is lower than the highest that it has seen.
   */
  readonly fencingToken: number;
  /**
   * The lease of the lock, which renews itself until `lease.release()`. Another client continues by
   * its id: `resume`.
   */
  readonly lease: Lease;

  constructor(key: Uint8Array, fencingToken: number, lease: Lease) {
    this.key = key;
    this.fencingToken = fencingToken;
    this.lease = lease;
    lease.holds(key, fencingToken);
  }

  /**
   * Fires when the lock is lost, or may be. The client notices a deletion of the key or a
   * revocation at the next renewal, within a third of the time to live.
   */
  get signal(): AbortSignal {
    return this.lease.signal;
  }

  /** The comparison that the lock is still held, for transactions that depend on it. */
  get held(): Comparison {
    return comparison(this.key, 'Create', '==', this.fencingToken);
  }

  /** Releases the lock. Releasing twice is no error. @throws EtcdError */
  async release(options: CallOptions = {}): Promise<void> {
    await this.lease.revoke(options);
  }

  /** What `JSON.stringify` and `Response.json` make of the lock. `resume` takes this lease. */
  toJSON(): { readonly fencingToken: number; readonly lease: string } {
    return { fencingToken: this.fencingToken, lease: String(this.lease.id) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}
