import { refuseExpiry } from '../../shared/api/expiry_options.ts';
import type * as api from '../../shared/api/gen/messages.ts';
import { callWithDeadlines } from '../deadline.ts';
import { type Bytes, bytesOf, type KeySpace, type Value } from '../key_space.ts';
import type { ReadOptions, WriteOptions } from '../options.ts';
import { refuseOptions } from '../pending.ts';
import { type ReadOrigin, type TxnResult, txnResult } from '../result.ts';
import type { Calls } from '../transport/calls.ts';
import type { Init } from '../transport/channel.ts';
import { freshnessFor, readFresh } from './read.ts';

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
  #options: WriteOptions & ReadOptions = {};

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
    if (typeof first === 'object' && !ArrayBuffer.isView(first)) {
      this.#compare.push(first);
      return this;
    }
    return this.if(first, column as CompareColumn, operator as CompareOperator, value as Value);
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

  /**
   * Sets a signal and a timeout for this call. A transaction that only reads may have a freshness
   * too. It does not take the client's default.
   */
  options(options: WriteOptions & ReadOptions): this {
    refuseExpiry(options, 'call ttl(seconds) of each put');
    this.#options = { ...this.#options, ...options };
    return this;
  }

  /** The transaction as an operation of another transaction. */
  op(): Init<api.RequestOp> {
    refuseOptions(this.#options);
    return { requestTxn: this.#request };
  }

  /**
   * Sends the request. @throws EtcdError; with the outcome `unknown`, the transaction may have been
   * done
   */
  async commit(): Promise<TxnResult & Partial<ReadOrigin>> {
    const [calls, options, path] = [this.#calls, this.#options, '/v3/kv/txn'] as const;
    const wanted = freshnessFor(options, { staleIfErrorMs: calls.defaults.staleIfErrorMs });
    if (!wanted) {
      return txnResult(await callWithDeadlines(calls, path, this.#request, options), this.#space);
    }
    const success = this.#success.map(notSerializable);
    const request = { ...this.#request, success, failure: this.#failure.map(notSerializable) };
    const [response, origin] = await readFresh(calls, path, request, wanted, options);
    return { ...txnResult(response, this.#space), ...origin };
  }

  get #request(): Init<api.TxnRequest> {
    const [compare, success, failure] = [this.#compare, this.#success, this.#failure];
    return { compare: [...compare], success: [...success], failure: [...failure] };
  }
}

function notSerializable(op: Init<api.RequestOp>): Init<api.RequestOp> {
  return op.requestRange ? { requestRange: { ...op.requestRange, serializable: false } } : op;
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
  // The server would take a missing operator for ==, and a missing value for 0.
  switch (result && (value ?? null) !== null && column) {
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
    default:
      throw new TypeError(
        `cannot compare ${column} ${operator} ${value}: write, for example, 'Version', '>', 0`,
      );
  }
}
