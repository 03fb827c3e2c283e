import { DEADLINE_REQUIRED_TTL } from '../../shared/api/deadline.ts';
import { refuseExpiry } from '../../shared/api/expiry_options.ts';
import type { IncrementRequest, RequestOp } from '../../shared/api/gen/messages.ts';
import { checkTtl, deadlineMsOf, EXPIRY_ADVICE } from '../deadline.ts';
import type { WriteOptions } from '../options.ts';
import { PendingWrite, refuseOptions } from '../pending.ts';
import { type IncrementResult, incrementResult } from '../result.ts';
import type { Calls } from '../transport/calls.ts';
import type { Init } from '../transport/channel.ts';

/** The options of an increment. */
export interface IncrementOptions extends WriteOptions {
  /** The increment fails with `Code.outOfRange` if the new value would be below this. */
  readonly min?: number | bigint | undefined;
  /** The increment fails with `Code.outOfRange` if the new value would be above this. */
  readonly max?: number | bigint | undefined;
  /** If the increment creates the key, the key expires after this many whole seconds. */
  readonly ttl?: number | undefined;
  /** The same at a time: a date, or milliseconds since 1970. */
  readonly expiresAt?: Date | number | undefined;
  /** A key that exists without a deadline or a lease gets that of `ttl` or `expiresAt` too. */
  readonly ensureTtl?: boolean | undefined;
}

/** Adds to the number in one key. */
export class Increment extends PendingWrite<IncrementResult> {
  readonly #calls: Calls;
  readonly #request: Init<IncrementRequest>;
  readonly #options: WriteOptions;

  /** @param key with the prefix of its namespace @throws TypeError */
  constructor(calls: Calls, key: Uint8Array, by: number | bigint, options: IncrementOptions) {
    super();
    const { min, max, ttl, expiresAt, ensureTtl, ...ofCall } = options;
    if (ttl !== undefined && expiresAt !== undefined) {
      throw new TypeError('an increment takes either ttl or expiresAt, not both');
    }
    if (!(ttl || expiresAt)) refuseExpiry(options, EXPIRY_ADVICE);
    this.#calls = calls;
    this.#request = {
      key,
      by: integerOf('by', by),
      min: integerOf('min', min),
      max: integerOf('max', max),
      ensureTtl,
      ttl: ttl === undefined ? 0 : Math.ceil(checkTtl(ttl)),
      ...(expiresAt !== undefined && {
        ttl: Number(DEADLINE_REQUIRED_TTL),
        deadlineMs: deadlineMsOf(expiresAt),
      }),
    };
    this.#options = ofCall;
  }

  /** The increment as an operation of a transaction, which fails completely if it fails. */
  op(): Init<RequestOp> {
    refuseOptions(this.#options);
    return { requestIncrement: this.#request };
  }

  protected override async send(): Promise<IncrementResult> {
    return incrementResult(
      await this.#calls.unary('/v3/kv/increment', this.#request, this.#options),
    );
  }
}

function integerOf(name: string, value: number | bigint | undefined): bigint | undefined {
  if (value === undefined) return value;
  const isExact = typeof value === 'bigint' || Number.isSafeInteger(value);
  if (isExact && BigInt.asIntN(64, BigInt(value)) === BigInt(value)) return BigInt(value);
  throw new TypeError(`${name} is ${value}: it must be an integer of 64 bits`);
}
