import type { Command } from '../../shared/api/gen/command_pb.ts';
import type { DeleteRangeRequest, TxnRequest } from '../../shared/api/gen/rpc_pb.ts';
import { keyRangeOf } from './mvcc/key_range.ts';
import type { Store } from './store/store.ts';

/** The most keys that the command would delete now. It reads no key and changes nothing. */
export function deletionCount(parts: Store, request: Command['request']): number {
  switch (request.case) {
    case 'deleteRange':
      return countInRange(parts, request.value);
    case 'txn':
      return countInTxn(parts, request.value);
    case 'leaseRevoke':
      return parts.leases.keyCount(request.value.ID);
    case 'leaseExpire':
      return parts.leases.keyCount(request.value.leaseId);
    default:
      return 0;
  }
}

function countInRange({ mvcc }: Store, { key, rangeEnd }: DeleteRangeRequest): number {
  return rangeEnd.length === 0 ? 1 : mvcc.count(keyRangeOf(key, rangeEnd), mvcc.revision);
}

function countInTxn(parts: Store, { success, failure }: TxnRequest): number {
  let count = 0;
  for (const { request } of [...success, ...failure]) {
    if (request.case === 'requestDeleteRange') count += countInRange(parts, request.value);
    if (request.case === 'requestTxn') count += countInTxn(parts, request.value);
  }
  return count;
}
