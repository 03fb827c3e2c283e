import { hasDeadline } from '../../../shared/api/deadline.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { IncrementRequest, IncrementResponse } from '../../../shared/api/gen/rpc_pb.ts';
import { mapKey, utf8 } from '../../../shared/lib/bytes.ts';
import type { Leases } from '../lease.ts';
import type { Mvcc } from './mvcc.ts';

/** A sign and 19 digits. */
const NUMBER_BYTES_MAX = 20;

/**
 * Adds to the decimal number in a key; a missing key counts as 0. The key keeps its lease or its
 * deadline, so its time to live counts from its creation. @throws EtcdError
 */
export function evaluateIncrement(
  mvcc: Mvcc,
  leases: Leases,
  request: IncrementRequest,
  timeMs: number,
): IncrementResponse {
  const { key, step, lowerBound, upperBound } = request;
  const current = mvcc.newest(key);
  const value = (current === null ? 0n : numberOf(current.value)) + (step.value ?? 1n);
  if (value < (lowerBound.value ?? value)) throw EtcdError.of('counterBelowMin');
  if (value > (upperBound.value ?? value)) throw EtcdError.of('counterAboveMax');
  if (!isInt64(value)) throw EtcdError.of('counterOverflow');
  const kept = current?.lease ?? 0n;
  const takesDeadline = current === null || (kept === 0n && request.ensureTtl && leases.ensuresTtl);
  const lease =
    takesDeadline && hasDeadline(request) ? leases.addExpiry(key, request, timeMs) : kept;
  const written = { value: utf8(`${value}`), lease, hasDeadline: leases.marksDeadline(lease) };
  const { version } = mvcc.put(key, written, false);
  leases.move(version.key, kept, lease);
  return { $typeName: 'etcdserverpb.IncrementResponse', value };
}

function numberOf(bytes: Uint8Array): bigint {
  const text = bytes.length > NUMBER_BYTES_MAX ? '' : mapKey(bytes);
  const number = /^-?\d+$/.test(text) ? BigInt(text) : null;
  if (number === null || !isInt64(number)) throw EtcdError.of('notACounter');
  return number;
}

function isInt64(number: bigint): boolean {
  return BigInt.asIntN(64, number) === number;
}
