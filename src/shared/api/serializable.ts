import type { Message } from '@bufbuild/protobuf';
import type { RangeRequest, TxnRequest } from './gen/rpc_pb.ts';

/**
 * Makes a range, a history or a transaction linearizable, in place. A member of an earlier release
 * ignores a freshness, and would serve a serializable read from a state of any age.
 * @returns whether the request has changed
 */
export function clearSerializable(request: Message): boolean {
  if (request.$typeName === 'etcdserverpb.TxnRequest') {
    const { success, failure } = request as TxnRequest;
    // One linearizable operation makes the whole transaction so.
    const [first] = [...success, ...failure];
    return first?.request.case === 'requestRange' && clearSerializable(first.request.value);
  }
  const read = request as RangeRequest;
  if (!read.serializable) return false;
  read.serializable = false;
  return true;
}
