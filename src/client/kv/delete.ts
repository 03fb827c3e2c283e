import type { DeleteRangeRequest, RequestOp } from '../../shared/api/gen/messages.ts';
import { Code, EtcdError } from '../error.ts';
import {
  type Bytes,
  type EncodedRange,
  type KeyRange,
  type KeySpace,
  narrowed,
} from '../key_space.ts';
import type { WriteOptions } from '../options.ts';
import { PendingWrite, refuseOptions } from '../pending.ts';
import { type DeleteResult, deleteResult } from '../result.ts';
import type { Calls } from '../transport/calls.ts';
import type { Init } from '../transport/channel.ts';

type Request = { -readonly [Name in keyof DeleteRangeRequest]?: DeleteRangeRequest[Name] };

/**
 * Deletes keys. The caller must select them: a key, a prefix, a range, or all. A further selection
 * narrows the earlier one.
 */
export class DeleteBuilder extends PendingWrite<DeleteResult> {
  readonly #calls: Calls;
  readonly #space: KeySpace;
  #range: EncodedRange | null = null;
  #previous = false;
  #options: WriteOptions = {};

  constructor(calls: Calls, space: KeySpace) {
    super();
    this.#calls = calls;
    this.#space = space;
  }

  /** Selects one key. */
  key(key: Bytes): this {
    return this.#select(this.#space.key(key));
  }

  /** Selects the keys with this prefix. */
  prefix(prefix: Bytes): this {
    return this.#select(this.#space.prefix(prefix));
  }

  /** Selects the keys from `start` up to, but not including, `end`. */
  inRange(range: KeyRange): this {
    return this.#select(this.#space.range(range));
  }

  /** Selects every key. */
  all(): this {
    return this.#select(this.#space.all);
  }

  /** The result includes the deleted keys and values. */
  getPrevious(): this {
    this.#previous = true;
    return this.changed();
  }

  /** Sets a signal and a timeout for this call. */
  options(options: WriteOptions): this {
    this.#options = { ...this.#options, ...options };
    return this.changed();
  }

  /** The deletion as an operation of a transaction. */
  op(): Init<RequestOp> {
    refuseOptions(this.#options);
    return { requestDeleteRange: this.#request };
  }

  protected override async send(): Promise<DeleteResult> {
    const response = await this.#calls.unary('/v3/kv/deleterange', this.#request, this.#options);
    return deleteResult(response, this.#space);
  }

  #select(range: EncodedRange): this {
    this.#range = narrowed(this.#range, range);
    return this.changed();
  }

  get #request(): Request {
    if (this.#range === null) {
      throw new EtcdError(
        Code.invalidArgument,
        'a deletion must select its keys: use key(), prefix(), inRange() or all()',
      );
    }
    return { ...this.#range, prevKv: this.#previous };
  }
}
