import { isError } from '../shared/api/errors/classify.ts';
import { CLIENT_ERRORS, Code } from '../shared/api/errors/client_errors.ts';
import type { Contender } from '../shared/api/gen/messages.ts';
import { textOf } from '../shared/lib/bytes.ts';
import { EtcdLeaseInvalidError, EtcdLockFailedError, errorOf } from './error.ts';
import type { Bytes, KeySpace, Value } from './key_space.ts';
import { PutBuilder } from './kv/put.ts';
import { type LeaseId, leaseIdOf, randomLeaseId } from './lease_id.ts';
import { type Limits, nowMs, sleepBy } from './limits.ts';
import type { CallOptions } from './options.ts';
import type { PutResult } from './result.ts';
import { Shared } from './shared.ts';
import type { Calls } from './transport/calls.ts';
import { backoffMs } from './transport/repeated_call.ts';

/** Renewals per time to live. The lease survives two failures in a row. */
const RENEWALS_PER_TTL = 3;

/**
 * The client considers an unrenewed lease lost this long before it expires, or a twentieth of its
 * time to live if that is less: timers fire late, and clocks run at different speeds.
 */
const MARGIN_MS_MAX = 500;

/** If so many new leases expire before the client hears of them, the time to live is too short. */
const GRANTS_MAX = 3;

/** How a client uses a lease. */
export interface LeaseOptions {
  /** Whether the client renews the lease from its first use on, until it is released or revoked. */
  readonly keepalive?: boolean;
}

/**
 * A lease. The client grants it at its first use. The keys that are attached to it are deleted when
 * it ends.
 */
export class Lease {
  /**
   * Fires when the lease has ended, or may have. It fires before the server ends an unrenewed
   * lease, even if no server is reachable. Its reason is the cause. Without automatic renewals it
   * fires only when a call finds that the lease has ended.
   */
  readonly signal: AbortSignal;
  readonly #calls: Calls;
  readonly #space: KeySpace;
  readonly #over = new AbortController();
  /** Fires when the renewals stop. */
  readonly #released = new AbortController();
  #ttlSeconds: number;
  #id: bigint | null;
  /** Whether the server has granted the lease. */
  #isGranted: boolean;
  /** Whether the automatic renewals must still start. */
  #mustStart: boolean;
  readonly #granting = new Shared<void>();
  /** When the client sent the last successful renewal. */
  #renewedMs = -Infinity;
  /** Until when the lease certainly exists. */
  #livesUntilMs = 0;
  #contender: Contender | undefined;
  #isTurnedAway = false;
  /** The key of the lock or the leadership that the lease holds. */
  #held: { readonly key: Uint8Array; readonly createRevision: number } | null = null;

  /** @param id of a lease that exists */
  constructor(
    calls: Calls,
    space: KeySpace,
    ttlSeconds: number,
    { keepalive = true }: LeaseOptions = {},
    id: LeaseId | null = null,
  ) {
    this.#calls = calls;
    this.#space = space;
    this.#ttlSeconds = ttlSeconds;
    this.#mustStart = keepalive;
    this.#id = id === null ? null : leaseIdOf(id);
    this.#isGranted = id !== null;
    this.signal = this.#over.signal;
  }

  /**
   * The id of the lease, by which another client can use it: see `leaseById`. The lease exists
   * after the first use.
   */
  get id(): bigint {
    // Not in the constructor: a Worker has no random numbers before its first request.
    this.#id ??= randomLeaseId();
    return this.#id;
  }

  /**
   * The time to live in seconds: as requested, and after the grant as granted. 0 for a lease by its
   * id, until the client renews it.
   */
  get ttlSeconds(): number {
    return this.#ttlSeconds;
  }

  /** The id of the lease. The first call grants the lease. @throws EtcdError */
  async grant(options: CallOptions = {}): Promise<bigint> {
    if (this.signal.aborted) throw this.signal.reason;
    if (!this.#isGranted || this.#mustStart) {
      const limits = this.#calls.limits(options);
      await this.#calls.before(this.#granting.join((signal) => this.#grant(signal), limits));
    }
    return this.id;
  }

  /** Writes a key that is attached to the lease: `await lease.put('a').value('1')`. */
  put(key: Bytes): PutBuilder;
  /** Writes a key that is attached to the lease. The request is sent at once. @throws EtcdError */
  put(key: Bytes, value: Value, options?: CallOptions): Promise<PutResult>;
  put(
    key: Bytes,
    ...now: [] | [value: Value, options?: CallOptions | undefined]
  ): PutBuilder | Promise<PutResult> {
    const put = new PutBuilder(this.#calls, this.#space, key, async (send, limits) =>
      send(await this.grant(limits)),
    ).lease(this.id);
    if (now.length === 0) return put;
    const [value, options = {}] = now;
    return put.value(value).options(options).exec();
  }

  /** Renews the lease at once. @returns the new time to live in seconds. @throws EtcdError */
  async keepaliveOnce(options: CallOptions = {}): Promise<number> {
    const limits = this.#calls.limits(options);
    await this.grant(limits);
    return this.#renew(limits);
  }

  /** The seconds until the lease expires, unless it is renewed. @throws EtcdError */
  async timeToLive(options: CallOptions = {}): Promise<number> {
    const limits = this.#calls.limits(options);
    const ID = await this.grant(limits);
    const { TTL } = await this.#calls.unary('/v3/lease/timetolive', { ID }, limits);
    if (TTL < 0) throw this.#end(new EtcdLeaseInvalidError());
    return TTL;
  }

  /** Stops the renewals, so that the lease expires. `signal` does not report that. */
  release(): void {
    this.#released.abort(RELEASED);
  }

  /** Revokes the lease, which deletes its keys. Revoking twice is no error. @throws EtcdError */
  async revoke(options: CallOptions = {}): Promise<void> {
    this.release();
    if (this.signal.aborted) return;
    const limits = this.#calls.limits(options);
    if (this.#granting.busy) await this.grant(limits);
    try {
      const request = { ...limits, idempotent: true };
      if (this.#isGranted) await this.#calls.unary('/v3/lease/revoke', { ID: this.id }, request);
    } catch (error) {
      // The lease had expired, or an earlier attempt revoked it.
      if (!(error instanceof EtcdLeaseInvalidError)) throw error;
    }
    this.#end(new EtcdLeaseInvalidError('the lease was revoked'));
  }

  /** @internal Whether a queue in a lasting overload has refused the contender. */
  get isTurnedAway(): boolean {
    return this.#isTurnedAway;
  }

  /** @internal Like `grant`, but a crowded queue may refuse its contender before any write. */
  grantFor(name: Uint8Array, limits: Limits): Promise<bigint> {
    const timeoutMs = Math.ceil(limits.deadlineMs - nowMs());
    if (timeoutMs > 0 && timeoutMs < 2 ** 32) this.#contender = { name, timeoutMs };
    return this.grant(limits);
  }

  /** @internal From now on, the lease is given up when a renewal finds this key deleted. */
  holds(key: Uint8Array, createRevision: number): void {
    this.#held = { key, createRevision };
  }

  /** @internal A check that fails proves nothing, and the next renewal has another one. */
  async checkHeld(limits: Limits): Promise<void> {
    if (this.#held === null) return;
    const { key, createRevision } = this.#held;
    const request = { key, keysOnly: true };
    const found = await this.#calls.unary('/v3/kv/range', request, limits).catch(() => null);
    if (found === null || found.kvs[0]?.createRevision === createRevision) return;
    if (this.#released.signal.aborted) return;
    this.#end(new EtcdLockFailedError(`the key ${textOf(key)} was deleted`));
  }

  /** What `JSON.stringify` and `Response.json` make of the lease. `leaseById` takes this id. */
  toJSON(): { readonly id: string; readonly ttlSeconds: number } {
    return { id: String(this.id), ttlSeconds: this.#ttlSeconds };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.revoke();
  }

  async #grant(signal: AbortSignal): Promise<void> {
    const { clock } = this.#calls;
    const limits = { signal, deadlineMs: Infinity };
    for (let grants = 1; ; grants++) {
      if (!this.#isGranted) await this.#create(limits);
      // The time to live of a lease that existed before, or that took long, is partly over.
      if (clock.nowMs() < this.#renewalMs || (await this.#tryRenew(limits)) > 0) break;
      // A repeated grant gets the first one's success, even if that lease has expired. The caller
      // has never had it, so it gets a new one with the same id.
      if (this.#isGranted || grants === GRANTS_MAX) throw this.#end(new EtcdLeaseInvalidError());
    }
    this.#isGranted = true;
    if (this.#mustStart) void this.#keepAlive();
    this.#mustStart = false;
  }

  async #create(limits: Limits): Promise<void> {
    const requestedMs = this.#calls.clock.nowMs();
    try {
      // The client chooses the id, so that it can repeat a grant whose outcome is unknown.
      const request = { ID: this.id, TTL: Math.ceil(this.#ttlSeconds), contender: this.#contender };
      const options = { ...limits, idempotent: true };
      const { TTL, error, mayRetry } = await this.#calls.unary('/v3/lease/grant', request, options);
      this.#isTurnedAway = Boolean(error) && !mayRetry;
      if (error) throw errorOf(Code.resourceExhausted, error);
      this.#extend(requestedMs, TTL);
    } catch (error) {
      const isOurs = isError(error, CLIENT_ERRORS.leaseExists);
      if (!isOurs) throw error;
    }
  }

  async #renew(limits: Limits): Promise<number> {
    const ttlSeconds = await this.#tryRenew(limits);
    if (ttlSeconds <= 0) throw this.#end(new EtcdLeaseInvalidError());
    return ttlSeconds;
  }

  /** @returns the time to live, which is not positive if the lease has ended */
  async #tryRenew(limits: Limits): Promise<number> {
    const requestedMs = this.#calls.clock.nowMs();
    const { TTL } = await this.#calls.first('/v3/lease/keepalive', { ID: this.id }, limits);
    if (TTL > 0) this.#extend(requestedMs, TTL);
    return TTL;
  }

  /** The time to live counts from the request: the server cannot have started it earlier. */
  #extend(requestedMs: number, ttlSeconds: number): void {
    const ttlMs = ttlSeconds * 1_000;
    this.#ttlSeconds = ttlSeconds;
    this.#renewedMs = Math.max(this.#renewedMs, requestedMs);
    const untilMs = requestedMs + ttlMs - Math.min(MARGIN_MS_MAX, ttlMs / 20);
    this.#livesUntilMs = Math.max(this.#livesUntilMs, untilMs);
  }

  /** How long the lease certainly exists. */
  get #leftMs(): number {
    return this.#livesUntilMs - this.#calls.clock.nowMs();
  }

  /** When the next renewal is due. */
  get #renewalMs(): number {
    return this.#renewedMs + (this.#ttlSeconds * 1_000) / RENEWALS_PER_TTL;
  }

  async #keepAlive(): Promise<void> {
    const { signal } = this.#released;
    const { clock, closed } = this.#calls;
    let cancelExpiry = (): void => {};
    const expire = (): void => {
      const leftMs = this.#leftMs;
      if (signal.aborted) return;
      if (leftMs > 0) cancelExpiry = clock.after(leftMs, expire);
      else this.#end(new EtcdLeaseInvalidError('the lease could not be renewed in time'));
    };
    expire();
    for (let tries = 0; !signal.aborted; tries++) {
      try {
        const pauseMs = tries === 0 ? this.#renewalMs - clock.nowMs() : backoffMs(tries);
        await sleepBy(clock, pauseMs, signal, closed);
        const limits = { signal, deadlineMs: nowMs() + this.#leftMs };
        await this.#renew(limits);
        // Unlike a watch, this costs a short lock nothing, and needs no connection that lasts.
        void this.checkHeld(limits);
        tries = -1;
      } catch (error) {
        // Any other failure may pass before the lease expires.
        const isOver = error instanceof EtcdLeaseInvalidError || closed.aborted;
        if (isOver && !signal.aborted) this.#end(error);
      }
    }
    cancelExpiry();
  }

  #end(reason: unknown): unknown {
    this.release();
    if (!this.signal.aborted) this.#over.abort(reason);
    return reason;
  }
}

/** The abort reason when the renewals stop. */
const RELEASED = Symbol('released');
