import { EMPTY_BYTES } from '../../lib/bytes.ts';
import type {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  PutResponse,
  RangeRequest,
  TxnRequest,
} from '../gen/rpc_pb.ts';

/**
 * Messages with all fields unset, for the hand-written decoders. They are literals, because
 * create() would cost as much as the rest of the decoding.
 */

export function blankPut(): PutRequest {
  return {
    $typeName: 'etcdserverpb.PutRequest',
    key: EMPTY_BYTES,
    value: EMPTY_BYTES,
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
    ttl: 0n,
    ttlMs: 0n,
    deadlineMs: 0n,
  };
}

export function blankPutResponse(): PutResponse {
  return { $typeName: 'etcdserverpb.PutResponse' };
}

export function blankRange(): RangeRequest {
  return {
    $typeName: 'etcdserverpb.RangeRequest',
    key: EMPTY_BYTES,
    rangeEnd: EMPTY_BYTES,
    limit: 0n,
    revision: 0n,
    sortOrder: 0,
    sortTarget: 0,
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0n,
    maxModRevision: 0n,
    minCreateRevision: 0n,
    maxCreateRevision: 0n,
    withoutCount: false,
    withDeadlines: false,
  };
}

export function blankDelete(): DeleteRangeRequest {
  return {
    $typeName: 'etcdserverpb.DeleteRangeRequest',
    key: EMPTY_BYTES,
    rangeEnd: EMPTY_BYTES,
    prevKv: false,
  };
}

export function blankTxn(): TxnRequest {
  return {
    $typeName: 'etcdserverpb.TxnRequest',
    compare: [],
    success: [],
    failure: [],
    isCopy: false,
  };
}

export function blankCompare(): Compare {
  return {
    $typeName: 'etcdserverpb.Compare',
    result: 0,
    target: 0,
    key: EMPTY_BYTES,
    targetUnion: { case: undefined },
    rangeEnd: EMPTY_BYTES,
  };
}
