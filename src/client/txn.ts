import type * as api from '../api/gen/messages.ts';
import type { Calls } from './calls.ts';
import type { Init } from './channel.ts';
import { type Bytes, bytesOf, type KeySpace, type Value } from './key_space.ts';
import type { WriteOptions } from './options.ts';
import { type TxnResult, txnResult } from './result.ts';

/** The field of a key that a comparison reads. */
export type CompareColumn = 'Value' | 'Version' | 'Create' | 'Mod' | 'Lease';
/** The operator of a comparison. */
export type CompareOperator = '==' | '===' | '!=' | '!==' | '<' | '>';

/** An operation of a transaction: a get, put, increment, delete or nested transaction. */
export interface Operation {
  /** The operation as a message of the API. */
  op(): Init<api.RequestOp>;
}

/** One comparison of a transaction. */
export type Comparison = Init<api.Compare>;

/**
 * A transaction: comparisons, the operations to run if all of them hold, and the operations to run
 * otherwise. `commit` sends the request; a transaction cannot be awaited.
 */
export class Txn implements Operation {
  readonly #calls: Calls;
  readonly #space: KeySpace;
  readonly #compare: Comparison[] = [];
  readonly #success: Init<api.RequestOp>[] = [];
  readonly #failure: Init<api.RequestOp>[] = [];
  #options: WriteOptions = {};

  constructor(calls: Calls, space: KeySpace) {
    this.#calls = calls;
    this.#space = space;
  }

  /**
   * Adds a comparison. For a key that does not exist, the version, the revisions and the lease are
   * 0, and every comparison of the value is false.
   */
  if(key: Bytes, column: CompareColumn, operator: CompareOperator, value: Value | bigint): this {
    this.#compare.push(comparison(this.#space.full(key), column, operator, value));
    return this;
  }

  /** Adds another comparison, or a ready one, such as `lock.held`. */
  and(comparison: Comparison): this;
  and(key: Bytes, column: CompareColumn, operator: CompareOperator, value: Value | bigint): this;
  and(
    first: Bytes | Comparison,
    column?: CompareColumn,
    operator?: CompareOperator,
    value?: Value | bigint,
  ): this {
    const isKey = typeof first === 'string' || first instanceof Uint8Array;
    if (!isKey) this.#compare.push(first);
    else if (column && operator && value !== undefined) this.if(first, column, operator, value);
    return this;
  }

  /** Adds operations that run if all comparisons hold. */
  // biome-ignore lint/suspicious/noThenProperty: etcd's name; the compiler rejects an await of it
  then(...operations: Operation[]): this {
    for (const each of operations) {
      // An await passes functions, and put(key, value) a promise.
      if (typeof each.op !== 'function') {
        throw new TypeError(
          'a transaction takes operations such as put(key).value(value), and commit() sends it',
        );
      }
      this.#success.push(each.op());
    }
    return this;
  }

  /** Adds operations that run if a comparison fails. */
  else(...operations: Operation[]): this {
    for (const each of operations) this.#failure.push(each.op());
    return this;
  }

  /** Sets a signal and a timeout for this call. */
  options(options: WriteOptions): this {
    this.#options = options;
    return this;
  }

  /** The transaction as an operation of another transaction. */
  op(): Init<api.RequestOp> {
    return { requestTxn: this.#request };
  }

  /**
   * Sends the request. @throws EtcdError; with the outcome `unknown`, the transaction may have been
   * done
   */
  async commit(): Promise<TxnResult> {
    const response = await this.#calls.unary('/v3/kv/txn', this.#request, this.#options);
    return txnResult(response, this.#space);
  }

  get #request(): Init<api.TxnRequest> {
    const [compare, success, failure] = [this.#compare, this.#success, this.#failure];
    return { compare: [...compare], success: [...success], failure: [...failure] };
  }
}

const RESULTS = {
  '==': 'EQUAL',
  '===': 'EQUAL',
  '!=': 'NOT_EQUAL',
  '!==': 'NOT_EQUAL',
  '<': 'LESS',
  '>': 'GREATER',
} as const;

/** @param key with the prefix of its namespace */
export function comparison(
  key: Uint8Array,
  column: CompareColumn,
  operator: CompareOperator,
  value: Value | bigint,
): Comparison {
  const result = RESULTS[operator];
  switch (column) {
    case 'Value':
      return { key, result, target: 'VALUE', value: bytesOf(value as Value) };
    case 'Version':
      return { key, result, target: 'VERSION', version: Number(value) };
    case 'Create':
      return { key, result, target: 'CREATE', createRevision: Number(value) };
    case 'Mod':
      return { key, result, target: 'MOD', modRevision: Number(value) };
    case 'Lease':
      return { key, result, target: 'LEASE', lease: BigInt(value as bigint | number | string) };
  }
}
