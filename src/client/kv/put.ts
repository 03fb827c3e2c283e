import { refuseExpiry } from '../../shared/api/expiry_options.ts';
import type { PutRequest, RequestOp } from '../../shared/api/gen/messages.ts';
import { textOf } from '../../shared/lib/bytes.ts';
import { callWithDeadlines, checkTtl, deadlineMsOf } from '../deadline.ts';
import { type Bytes, bytesOf, type KeySpace, type Value } from '../key_space.ts';
import { type LeaseId, leaseIdOf } from '../lease_id.ts';
import type { Limits } from '../limits.ts';
import type { WriteOptions } from '../options.ts';
import { PendingWrite, refuseOptions } from '../pending.ts';
import { type PutResult, putResult } from '../result.ts';
import type { Calls } from '../transport/calls.ts';
import type { Init } from '../transport/channel.ts';
import { jsonOfValue, type Validator, validated } from './typed_value.ts';

type Request = { -readonly [Name in keyof PutRequest]?: PutRequest[Name] };

const VALUE_AND_TOUCH = 'a put takes either a value or touch(), not both';

/** Sends a put with the id of a lease, which it grants first if necessary. */
export type WithLease = (
  put: (lease: bigint) => Promise<PutResult>,
  limits: Limits & WriteOptions,
) => Promise<PutResult>;

/** Writes one key. */
export class PutBuilder extends PendingWrite<PutResult> {
  readonly #calls: Calls;
  readonly #space: KeySpace;
  readonly #request: Request;
  readonly #withLease: WithLease | undefined;
  #validate: (() => unknown) | null = null;
  #options: WriteOptions = {};

  /** @param withLease for the put of a lease */
  constructor(calls: Calls, space: KeySpace, key: Bytes, withLease?: WithLease) {
    super();
    this.#calls = calls;
    this.#space = space;
    this.#request = { key: space.full(key) };
    this.#withLease = withLease;
  }

  /** Sets the value: text, bytes, or a number. */
  value(value: Value): this {
    if (this.#request.ignoreValue) throw new TypeError(VALUE_AND_TOUCH);
    this.#request.value = bytesOf(value);
    this.#validate = null;
    return this.changed();
  }

  /**
   * Sets the value to the JSON text of any value. With a validator, the put is sent only if a read
   * with that validator would accept this text.
   */
  json<T = unknown>(value: NoInfer<T>, validator?: Validator<T, unknown>): this {
    const key = textOf(this.#space.local(this.#request.key as Uint8Array));
    const text = jsonOfValue(key, value);
    this.value(text);
    if (validator !== undefined) this.#validate = () => validated(key, text, validator);
    return this.changed();
  }

  /** The key expires after this many seconds, unless another put replaces it before. */
  ttl(seconds: number): this {
    this.#request.ttlMs = Math.max(1, Math.round(checkTtl(seconds) * 1000));
    return this.changed();
  }

  /** The key expires at this time: a date, or milliseconds since 1970. */
  expiresAt(time: Date | number): this {
    this.#request.deadlineMs = deadlineMsOf(time);
    return this.changed();
  }

  /** Attaches the key to this lease. */
  lease(id: LeaseId): this {
    if (this.#withLease && (this.#request.lease ?? leaseIdOf(id)) !== leaseIdOf(id)) {
      throw new TypeError('the put of a lease takes no other lease');
    }
    this.#request.lease = leaseIdOf(id);
    return this.changed();
  }

  /** Keeps the current value. The key must exist. */
  touch(): this {
    if (this.#request.value) throw new TypeError(VALUE_AND_TOUCH);
    this.#request.ignoreValue = true;
    return this.changed();
  }

  /** Keeps the current lease or deadline. The key must exist. */
  ignoreLease(): this {
    this.#request.ignoreLease = true;
    return this.changed();
  }

  /** The result includes the previous version of the key. */
  getPrevious(): this {
    this.#request.prevKv = true;
    return this.changed();
  }

  /** Sets a signal and a timeout for this call. */
  options(options: WriteOptions): this {
    this.#options = { ...this.#options, ...options };
    return this.changed();
  }

  /** The put as an operation of a transaction. The lease must have been granted before. */
  op(): Init<RequestOp> {
    this.#checkExpiry();
    refuseOptions(this.#options);
    const pending = this.#validate?.();
    if (pending instanceof Promise) {
      pending.catch(() => {});
      throw new TypeError('a put in a transaction takes no asynchronous validator');
    }
    return { requestPut: { ...this.#request } };
  }

  protected override async send(): Promise<PutResult> {
    this.#checkExpiry();
    const withLease = this.#withLease;
    if (!withLease && !this.#validate) return this.#send(this.#request, this.#options);
    const request = { ...this.#request };
    const limits = { ...this.#options, ...this.#calls.limits(this.#options) };
    const pending = this.#validate?.();
    if (pending instanceof Promise) await pending;
    if (!withLease) return this.#send(request, limits);
    return withLease((lease) => this.#send({ ...request, lease }, limits), limits);
  }

  /** @throws TypeError */
  #checkExpiry(): void {
    const { ttlMs, deadlineMs, lease, ignoreLease } = this.#request;
    if (!(ttlMs || deadlineMs || lease)) refuseExpiry(this.#options, 'call ttl(seconds)');
    if (ttlMs && deadlineMs) throw new TypeError('a put takes either ttl or expiresAt, not both');
    if ((ttlMs || deadlineMs) && (lease || ignoreLease)) {
      throw new TypeError('a put takes either ttl or lease, not both');
    }
  }

  async #send(request: Request, options: WriteOptions): Promise<PutResult> {
    const response = await callWithDeadlines(this.#calls, '/v3/kv/put', { ...request }, options);
    return putResult(response, this.#space);
  }
}
