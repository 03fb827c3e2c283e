import type { Source } from '../shared/api/freshness.ts';
import type * as api from '../shared/api/gen/messages.ts';
import type { KeySpace } from './key_space.ts';
import { KeyValue } from './kv/key_value.ts';

/** The result of a put. */
export interface PutResult {
  /** The revision of the store after the put. */
  readonly revision: number;
  /** The previous version of the key, if the request was for it and the key existed. */
  readonly previous: KeyValue | null;
}

/** The result of an increment. */
export interface IncrementResult {
  /** The revision of the store after the increment. */
  readonly revision: number;
  /** The new value. Beyond 2^53 it is rounded. */
  readonly value: number;
  /** The new value exactly, in decimal digits. */
  readonly text: string;
}

/** The result of a range request. */
export interface RangeResult {
  /** The revision of the store that responded. */
  readonly revision: number;
  /** The keys, in the requested order. */
  readonly kvs: readonly KeyValue[];
  /** Whether the limit cut off further keys. */
  readonly more: boolean;
  /** The number of keys in the range, regardless of the limit. */
  readonly count: number;
}

/** The copy that has answered a read. `stale`: the isolate, beyond the bound, in an outage. */
export type ReadSource = Source;

/** How fresh the result of a read is. */
export interface ReadOrigin {
  /**
   * The result has every write that finished more than this long before the call: 0 if the read was
   * linearizable. Null if the server has stated no age; a bound holds all the same.
   */
  readonly ageMs: number | null;
  /** Null if the server has not stated it. */
  readonly source: ReadSource | null;
}

/** The result of `get` or `getAll`. */
export interface ReadResult extends RangeResult, ReadOrigin {}

/** The result of `getAll().page()`. */
export interface Page extends ReadOrigin {
  /** The revision of the store that responded. */
  readonly revision: number;
  /** The keys, in the requested order. */
  readonly kvs: readonly KeyValue[];
  /** Continues the list in `page(cursor)`; null after the last page. It is safe in a URL. */
  readonly cursor: string | null;
}

/** The result of a deletion. */
export interface DeleteResult {
  /** The revision of the store after the deletion. */
  readonly revision: number;
  /** The number of deleted keys. */
  readonly deleted: number;
  /** The deleted keys, if the request was for them. */
  readonly previous: readonly KeyValue[];
}

/** The result of a transaction. */
export interface TxnResult {
  /** The revision of the store after the transaction. */
  readonly revision: number;
  /**
   * Whether all comparisons held: the client's `then` operations ran, otherwise those of `else`.
   */
  readonly succeeded: boolean;
  /** The results of the operations, in order. */
  readonly results: readonly OperationResult[];
}

/** The result of one operation of a transaction. Its type says which operation it was. */
export type OperationResult =
  | ({ readonly type: 'put' } & PutResult)
  | ({ readonly type: 'increment' } & IncrementResult)
  | ({ readonly type: 'range' } & RangeResult)
  | ({ readonly type: 'delete' } & DeleteResult)
  | ({ readonly type: 'txn' } & TxnResult);

/** The results inside a transaction have no revision of their own. */
type Header = api.ResponseHeader | undefined;

export function putResult(response: api.PutResponse, space: KeySpace, whole?: Header): PutResult {
  const { header = whole, prevKv } = response;
  const previous = prevKv === undefined ? null : new KeyValue(prevKv, space);
  return { revision: header?.revision ?? 0, previous };
}

export function incrementResult(response: api.IncrementResponse, whole?: Header): IncrementResult {
  const { header = whole, value } = response;
  return { revision: header?.revision ?? 0, value: Number(value), text: `${value}` };
}

export function rangeResult(
  response: api.RangeResponse,
  space: KeySpace,
  whole?: Header,
): RangeResult {
  const { header = whole, kvs, more, count } = response;
  const found = kvs.map((kv) => new KeyValue(kv, space));
  return { revision: header?.revision ?? 0, kvs: found, more, count };
}

export function deleteResult(
  response: api.DeleteRangeResponse,
  space: KeySpace,
  whole?: Header,
): DeleteResult {
  const { header = whole, deleted, prevKvs } = response;
  const previous = prevKvs.map((kv) => new KeyValue(kv, space));
  return { revision: header?.revision ?? 0, deleted, previous };
}

export function txnResult(response: api.TxnResponse, space: KeySpace, whole?: Header): TxnResult {
  const { header = whole, succeeded, responses } = response;
  const results = responses.map((each) => operationResult(each, space, header));
  return { revision: header?.revision ?? 0, succeeded, results };
}

function operationResult(
  response: api.ResponseOp,
  space: KeySpace,
  whole: Header,
): OperationResult {
  const { responseRange, responsePut, responseDeleteRange, responseIncrement, responseTxn } =
    response;
  if (responseIncrement) return { type: 'increment', ...incrementResult(responseIncrement, whole) };
  if (responsePut) return { type: 'put', ...putResult(responsePut, space, whole) };
  if (responseRange) return { type: 'range', ...rangeResult(responseRange, space, whole) };
  if (responseDeleteRange) {
    return { type: 'delete', ...deleteResult(responseDeleteRange, space, whole) };
  }
  const none = { succeeded: false, responses: [] };
  return { type: 'txn', ...txnResult(responseTxn ?? none, space, whole) };
}
