import type { DeleteRangeRequest, RequestOp } from '../api/gen/messages.ts';
import type { Calls } from './calls.ts';
import type { Init } from './channel.ts';
import { Code, EtcdError } from './error.ts';
import type { Bytes, EncodedRange, KeyRange, KeySpace } from './key_space.ts';
import type { WriteOptions } from './options.ts';
import { Pending } from './pending.ts';
import { type DeleteResult, deleteResult } from './result.ts';

type Request = { -readonly [Name in keyof DeleteRangeRequest]?: DeleteRangeRequest[Name] };

/** Deletes keys. The caller must select them: a key, a prefix, a range, or all. */
export class DeleteBuilder extends Pending<DeleteResult> {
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
    this.#range = this.#space.key(key);
    return this;
  }

  /** Selects the keys with this prefix. */
  prefix(prefix: Bytes): this {
    this.#range = this.#space.prefix(prefix);
    return this;
  }

  /** Selects the keys from `start` up to, but not including, `end`. */
  inRange(range: KeyRange): this {
    this.#range = this.#space.range(range);
    return this;
  }

  /** Selects every key. */
  all(): this {
    this.#range = this.#space.all;
    return this;
  }

  /** The result includes the deleted keys and values. */
  getPrevious(): this {
    this.#previous = true;
    return this;
  }

  /** Sets a signal and a timeout for this call. */
  options(options: WriteOptions): this {
    this.#options = options;
    return this;
  }

  /** The deletion as an operation of a transaction. */
  op(): Init<RequestOp> {
    return { requestDeleteRange: this.#request };
  }

  /**
   * Sends the request. @throws EtcdError; with the outcome `unknown`, the deletion may have been
   * done
   */
  override async exec(): Promise<DeleteResult> {
    const response = await this.#calls.unary('/v3/kv/deleterange', this.#request, this.#options);
    return deleteResult(response, this.#space);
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
