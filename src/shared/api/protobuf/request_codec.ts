import type {
  Attempt,
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../gen/rpc_pb.ts';
import { WireReader } from './wire.ts';
import { blankCompare, blankDelete, blankPut, blankRange, blankTxn } from './zero_messages.ts';

/**
 * Hand-written codecs for the requests that read and write keys. Each decoder takes a message that
 * fills the rest of the reader, and returns null if the generic decoder must be used: for malformed
 * messages, rare fields, and fields that the generic decoder would merge.
 *
 * Tags are the field number times eight plus the wire type.
 */

const PUT = {
  key: 10,
  value: 18,
  lease: 24,
  prevKv: 32,
  ignoreValue: 40,
  ignoreLease: 48,
};
const RANGE = { key: 10, rangeEnd: 18, limit: 24, revision: 32, serializable: 56, keysOnly: 64 };
const DELETE = { key: 10, rangeEnd: 18, prevKv: 24 };
const TXN = { compare: 10, success: 18, failure: 26, attempt: 8_010 };
const ATTEMPT = { pausedMs: 8, timeoutMs: 16, preparedMs: 24 };
const OP = { range: 10, put: 18, deleteRange: 26 };
const COMPARE = {
  result: 8,
  target: 16,
  key: 26,
  version: 32,
  createRevision: 40,
  modRevision: 48,
  value: 58,
  lease: 64,
};

const MAX_INT32 = 2 ** 31 - 1;

export function decodePut(reader: WireReader): PutRequest | null {
  const put = blankPut();
  while (!reader.done) if (!readPutField(reader, put)) return null;
  return put;
}

/** @returns false if the field is malformed or PutRequest does not have it */
function readPutField(reader: WireReader, put: PutRequest): boolean {
  const tag = reader.bytes[reader.offset++];
  if (tag === PUT.key || tag === PUT.value) {
    const view = reader.view();
    if (view === null) return false;
    if (tag === PUT.key) put.key = view;
    else put.value = view;
    return true;
  }
  const value = reader.varint64();
  if (value === null) return false;
  if (tag === PUT.lease) put.lease = BigInt.asIntN(64, value);
  else if (tag === PUT.prevKv) put.prevKv = value !== 0n;
  else if (tag === PUT.ignoreValue) put.ignoreValue = value !== 0n;
  else if (tag === PUT.ignoreLease) put.ignoreLease = value !== 0n;
  else return false;
  return true;
}

export function decodeRange(reader: WireReader): RangeRequest | null {
  const range = blankRange();
  while (!reader.done) {
    const tag = reader.bytes[reader.offset++];
    if (tag === RANGE.key || tag === RANGE.rangeEnd) {
      const view = reader.view();
      if (view === null) return null;
      if (tag === RANGE.key) range.key = view;
      else range.rangeEnd = view;
      continue;
    }
    const value = reader.varint();
    if (value < 0) return null;
    if (tag === RANGE.limit) range.limit = BigInt(value);
    else if (tag === RANGE.revision) range.revision = BigInt(value);
    else if (tag === RANGE.serializable) range.serializable = value !== 0;
    else if (tag === RANGE.keysOnly) range.keysOnly = value !== 0;
    else return null;
  }
  return range;
}

export function decodeDeleteRange(reader: WireReader): DeleteRangeRequest | null {
  const request = blankDelete();
  while (!reader.done) {
    const tag = reader.bytes[reader.offset++];
    if (tag === DELETE.prevKv) {
      const value = reader.varint();
      if (value < 0) return null;
      request.prevKv = value !== 0;
      continue;
    }
    const view = reader.view();
    if (view === null) return null;
    if (tag === DELETE.key) request.key = view;
    else if (tag === DELETE.rangeEnd) request.rangeEnd = view;
    else return null;
  }
  return request;
}

export function decodeTxn(reader: WireReader): TxnRequest | null {
  const txn = blankTxn();
  while (!reader.done) {
    const start = reader.offset;
    const tag = reader.varint();
    const part = reader.offset - start > 2 ? null : readMessage(reader);
    if (part === null) return null;
    if (tag === TXN.attempt) {
      const attempt = txn.attempt ? null : decodeAttempt(part);
      if (attempt === null) return null;
      txn.attempt = attempt;
      continue;
    }
    if (tag === TXN.compare) {
      const compare = decodeCompare(part);
      if (compare === null) return null;
      txn.compare.push(compare);
      continue;
    }
    const op = decodeOp(part);
    if (op === null) return null;
    if (tag === TXN.success) txn.success.push(op);
    else if (tag === TXN.failure) txn.failure.push(op);
    else return null;
  }
  return txn;
}

function decodeAttempt(reader: WireReader): Attempt | null {
  const attempt: Attempt = {
    $typeName: 'etcdserverpb.Attempt',
    pausedMs: 0,
    timeoutMs: 0,
    preparedMs: 0,
  };
  while (!reader.done) {
    const tag = reader.bytes[reader.offset++];
    const value = reader.varint();
    if (value < 0 || value > MAX_INT32) return null;
    if (tag === ATTEMPT.pausedMs) attempt.pausedMs = value;
    else if (tag === ATTEMPT.timeoutMs) attempt.timeoutMs = value;
    else if (tag === ATTEMPT.preparedMs) attempt.preparedMs = value;
    else return null;
  }
  return attempt;
}

/** Nested transactions are rare, and so are operations of several fields. */
function decodeOp(reader: WireReader): RequestOp | null {
  if (reader.done) return null;
  const tag = reader.bytes[reader.offset++];
  const part = readMessage(reader);
  if (part === null || !reader.done) return null;
  const request = decodeOpRequest(tag, part);
  return request && { $typeName: 'etcdserverpb.RequestOp', request };
}

function decodeOpRequest(tag: number | undefined, part: WireReader): RequestOp['request'] | null {
  if (tag === OP.put) {
    const value = decodePut(part);
    return value && { case: 'requestPut', value };
  }
  if (tag === OP.range) {
    const value = decodeRange(part);
    return value && { case: 'requestRange', value };
  }
  if (tag === OP.deleteRange) {
    const value = decodeDeleteRange(part);
    return value && { case: 'requestDeleteRange', value };
  }
  return null;
}

function decodeCompare(reader: WireReader): Compare | null {
  const compare = blankCompare();
  while (!reader.done) {
    const tag = reader.bytes[reader.offset++];
    if (tag === COMPARE.key || tag === COMPARE.value) {
      const view = reader.view();
      if (view === null) return null;
      if (tag === COMPARE.key) compare.key = view;
      else compare.targetUnion = { case: 'value', value: view };
      continue;
    }
    const value = reader.varint();
    if (value < 0) return null;
    const isEnum = tag === COMPARE.result || tag === COMPARE.target;
    // The generic decoder drops the upper bits of an enum.
    if (isEnum && value > MAX_INT32) return null;
    if (tag === COMPARE.result) compare.result = value;
    else if (tag === COMPARE.target) compare.target = value;
    else if (!readCompared(compare, tag, BigInt(value))) return null;
  }
  return compare;
}

/** @returns false if Compare does not have the field */
function readCompared(compare: Compare, tag: number | undefined, value: bigint): boolean {
  if (tag === COMPARE.modRevision) compare.targetUnion = { case: 'modRevision', value };
  else if (tag === COMPARE.version) compare.targetUnion = { case: 'version', value };
  else if (tag === COMPARE.createRevision) compare.targetUnion = { case: 'createRevision', value };
  else if (tag === COMPARE.lease) compare.targetUnion = { case: 'lease', value };
  else return false;
  return true;
}

/** A reader for the fields of a length-prefixed message; null if it is truncated. */
export function readMessage(outer: WireReader): WireReader | null {
  const end = outer.lengthEnd();
  if (end < 0) return null;
  const reader = new WireReader(outer.bytes, outer.offset, end);
  outer.offset = end;
  return reader;
}
