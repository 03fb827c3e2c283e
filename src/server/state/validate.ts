import {
  DEADLINE_REQUIRED,
  DEADLINE_REQUIRED_TTL,
  type Expiry,
  hasDeadline,
} from '../../shared/api/deadline.ts';
import { type ErrorName, EtcdError } from '../../shared/api/errors/error.ts';
import type { ReadLeasesRequest } from '../../shared/api/gen/read_lease_pb.ts';
import {
  type AlarmRequest,
  AlarmType,
  type DeleteRangeRequest,
  type IncrementRequest,
  type LeaseGrantRequest,
  type PutRequest,
  type RangeRequest,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  type RequestOp,
  type TxnRequest,
} from '../../shared/api/gen/rpc_pb.ts';
import { readLeaseLimits } from '../../shared/config/reads/read_lease.ts';
import { limits } from '../../shared/config.ts';
import { mapKey } from '../../shared/lib/bytes.ts';
import { isOpenEnd } from './mvcc/key_range.ts';

/** Checks of a request on its own, made before it is proposed and in etcd's order. */

function refuse(when: boolean, error: ErrorName): void {
  if (when) throw EtcdError.of(error);
}

export function validateRange(request: RangeRequest): void {
  refuse(request.key.length === 0, 'keyNotProvided');
  // proto3 enumerations are open, so unknown numbers do arrive.
  refuse(RangeRequest_SortOrder[request.sortOrder] === undefined, 'invalidSortOption');
  refuse(RangeRequest_SortTarget[request.sortTarget] === undefined, 'invalidSortOption');
}

/**
 * A stream has its keys in ascending order. The order NONE with another target would sort by that
 * target: etcd 3.7.1 accepts it, and then repeats and skips keys.
 */
export function validateRangeStream(request: RangeRequest): void {
  validateRange(request);
  refuse(request.sortOrder === RangeRequest_SortOrder.DESCEND, 'streamSortOrder');
  refuse(request.sortTarget !== RangeRequest_SortTarget.KEY, 'streamSortOrder');
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  const bounds = [minModRevision, maxModRevision, minCreateRevision, maxCreateRevision];
  refuse(bounds.some(Boolean), 'streamRevisionFilter');
}

export function validatePut(request: PutRequest): void {
  refuse(request.key.length === 0, 'keyNotProvided');
  refuse(request.ignoreValue && request.value.length > 0, 'valueProvided');
  if (!hasDeadline(request)) {
    return refuse(request.ignoreLease && request.lease !== 0n, 'leaseProvided');
  }
  const { lease, ignoreLease } = request;
  const isGuard = lease === DEADLINE_REQUIRED.lease && ignoreLease;
  refuse(!isGuard && (lease !== 0n || ignoreLease), 'severalExpiries');
  validateExpiry(request);
}

function validateExpiry({ ttl, ttlMs = 0n, deadlineMs }: Expiry): void {
  const msMax = limits.leaseTtlSecondsMax * 1000;
  refuse(ttl < 0n || ttlMs < 0n, 'negativeTtl');
  refuse([ttl, ttlMs, deadlineMs].filter((each) => each !== 0n).length > 1, 'severalExpiries');
  refuse(deadlineMs !== 0n && deadlineMs < limits.deadlineMsMin, 'deadlineTooEarly');
  refuse(ttl * 1000n > msMax || ttlMs > msMax || deadlineMs > msMax, 'leaseTtlTooLarge');
}

export function validateDeleteRange(request: DeleteRangeRequest): void {
  refuse(request.key.length === 0, 'keyNotProvided');
}

export function validateIncrement(request: IncrementRequest): void {
  const { key, lowerBound, upperBound, ttl, deadlineMs } = request;
  refuse(key.length === 0, 'keyNotProvided');
  refuse((lowerBound.value ?? -Infinity) > (upperBound.value ?? Infinity), 'crossedBounds');
  const isGuard = ttl === DEADLINE_REQUIRED_TTL && deadlineMs !== 0n;
  validateExpiry({ ttl: isGuard ? 0n : ttl, deadlineMs });
}

export function validateReadLeases({ declare, durationMs }: ReadLeasesRequest): void {
  const { msMin, msMax, prefixBytesMax } = readLeaseLimits;
  refuse(
    durationMs !== 0 && (durationMs < msMin || durationMs > msMax),
    'invalidReadLeaseDuration',
  );
  for (const prefix of declare) refuse(prefix.length > prefixBytesMax, 'readLeasePrefixTooLong');
}

export function validateLeaseGrant(request: LeaseGrantRequest): void {
  refuse(request.TTL > BigInt(limits.leaseTtlSecondsMax), 'leaseTtlTooLarge');
}

/** etcd 3.4 crashes on an ACTIVATE without an alarm. Here it does nothing. */
export function isNoAlarm(request: AlarmRequest): boolean {
  return request.alarm === AlarmType.NONE || AlarmType[request.alarm] === undefined;
}

/** Checks both branches, and that neither changes a key twice. */
export function validateTxn(request: TxnRequest, maxTxnOps: number = limits.txnOpsMax): void {
  validateTxnOps(request, maxTxnOps);
  checkOverlaps(request.success);
  checkOverlaps(request.failure);
}

/** A nested transaction may have as many operations as the outer one leaves. */
function validateTxnOps(request: TxnRequest, maxTxnOps: number): void {
  const { compare, success, failure } = request;
  const count = Math.max(compare.length, success.length, failure.length);
  refuse(count > maxTxnOps, 'tooManyOps');
  for (const { key } of compare) refuse(key.length === 0, 'keyNotProvided');
  for (const op of success) validateOp(op, maxTxnOps - count);
  for (const op of failure) validateOp(op, maxTxnOps - count);
}

function validateOp({ request }: RequestOp, maxTxnOps: number): void {
  switch (request.case) {
    case 'requestRange':
      return validateRange(request.value);
    case 'requestPut':
      return validatePut(request.value);
    case 'requestDeleteRange':
      return validateDeleteRange(request.value);
    case 'requestIncrement':
      return validateIncrement(request.value);
    case 'requestTxn':
      return validateTxnOps(request.value, maxTxnOps);
    case undefined:
      throw EtcdError.of('keyNotFound');
  }
}

/** The keys that a list of operations may write, by {@link mapKey}. */
interface Writes {
  readonly puts: Set<string>;
  readonly deletes: { readonly start: string; readonly end: string | null }[];
}

/**
 * A branch may put or increment a key only once, and not within a range that it deletes. Deletions
 * may overlap. The two branches of a nested transaction exclude each other.
 */
function checkOverlaps(ops: readonly RequestOp[]): Writes {
  const writes: Writes = { puts: new Set(), deletes: deletesOf(ops) };
  for (const { request } of ops) {
    if (request.case !== 'requestTxn') continue;
    const success = checkOverlaps(request.value.success);
    const failure = checkOverlaps(request.value.failure);
    const nested = new Set([...success.puts, ...failure.puts]);
    for (const key of nested) addPut(writes, key);
    writes.deletes.push(...success.deletes, ...failure.deletes);
  }
  for (const { request } of ops) {
    const isPut = request.case === 'requestPut' || request.case === 'requestIncrement';
    if (isPut) addPut(writes, mapKey(request.value.key));
  }
  return writes;
}

function deletesOf(ops: readonly RequestOp[]): Writes['deletes'] {
  const deletes: Writes['deletes'] = [];
  for (const { request } of ops) {
    if (request.case !== 'requestDeleteRange') continue;
    const { key, rangeEnd } = request.value;
    const start = mapKey(key);
    if (rangeEnd.length === 0) deletes.push({ start, end: `${start}\0` });
    else deletes.push({ start, end: isOpenEnd(rangeEnd) ? null : mapKey(rangeEnd) });
  }
  return deletes;
}

function addPut({ puts, deletes }: Writes, key: string): void {
  refuse(puts.has(key), 'duplicateKey');
  for (const { start, end } of deletes) {
    refuse(key >= start && (end === null || key < end), 'duplicateKey');
  }
  puts.add(key);
}
