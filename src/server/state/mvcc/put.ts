import { hasDeadline } from '../../../shared/api/deadline.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { PutRequest, PutResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { blankPutResponse } from '../../../shared/api/protobuf/zero_messages.ts';
import { equalBytes } from '../../../shared/lib/bytes.ts';
import type { Leases } from '../lease.ts';
import { fullVersion } from './key_index.ts';
import { type KeyVersion, toKeyValue } from './key_version.ts';
import type { Mvcc } from './mvcc.ts';
import type { ResponseRoom } from './response_room.ts';

/**
 * Checks a put of a transaction against the state. All puts are checked before the first one runs.
 * If key and lease are both missing, etcd reports the key here, and the lease for a put on its own.
 * @returns the size of the value that the put takes over from the current version
 */
export function checkPut(mvcc: Mvcc, leases: Leases, request: PutRequest, timeMs: number): number {
  const kept = keptVersion(mvcc, request);
  checkLease(leases, request, timeMs);
  return request.ignoreValue && kept ? kept.value.length : 0;
}

/** The version whose value or lease the put keeps; null if it keeps neither. @throws EtcdError */
function keptVersion(mvcc: Mvcc, request: PutRequest): KeyVersion | null {
  const { key, ignoreValue, ignoreLease } = request;
  if (!ignoreValue && (!ignoreLease || hasDeadline(request))) return null;
  const kept = mvcc.newest(key);
  if (kept === null) throw EtcdError.of('keyNotFound');
  return kept;
}

/** A deadline belongs to one key, so it becomes a lease when the put attaches another key to it. */
function checkLease(leases: Leases, request: PutRequest, timeMs: number): void {
  const { key, lease } = request;
  if (lease === 0n || hasDeadline(request) || leases.get(lease) !== null) return;
  const deadline = leases.deadlines.get(lease);
  if (deadline === null) throw EtcdError.of('leaseNotFound');
  if (!equalBytes(deadline.key, key)) leases.adopt(lease, timeMs);
}

/**
 * A put without a lease detaches the key from its previous one, and ends its deadline.
 * @param timeMs of the command
 * @param room of its transaction: beyond it, the response lacks the previous version
 */
export function evaluatePut(
  mvcc: Mvcc,
  leases: Leases,
  request: PutRequest,
  timeMs: number,
  room?: ResponseRoom,
): PutResponse {
  checkLease(leases, request, timeMs);
  const kept = keptVersion(mvcc, request);
  const hasRoom = !room?.isExceeded;
  const value = request.ignoreValue && kept ? kept.value : request.value;
  const given = request.ignoreLease && kept ? kept.lease : request.lease;
  const lease = hasDeadline(request) ? leases.addExpiry(request.key, request, timeMs) : given;
  const { version, previous: replaced } = mvcc.put(
    request.key,
    { value, lease, hasDeadline: leases.marksDeadline(lease) },
    request.prevKv && hasRoom,
  );
  leases.move(version.key, replaced?.lease ?? 0n, lease);
  const response = blankPutResponse();
  const previous = request.prevKv && hasRoom ? fullVersion(replaced) : null;
  if (previous === null) return response;
  const kv = toKeyValue(previous);
  response.prevKv = room?.keep(kv) ?? kv;
  return response;
}
