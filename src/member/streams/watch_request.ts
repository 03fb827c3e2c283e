import type { Message } from '@bufbuild/protobuf';
import { UnclearRequest } from '../../api/error.ts';
import type { WatchRequest } from '../../api/gen/rpc_pb.ts';

/**
 * Rejects a JSON watch request without content. Its cause is a misspelled or misplaced name, and
 * the client would wait forever. Over gRPC such a request is ignored, as in etcd, because a later
 * client may send fields that only later servers know.
 * @throws UnclearRequest that names the missing part
 */
export function requireContent(request: Message): void {
  if (!isWatchRequest(request) || request.requestUnion.case !== undefined) return;
  throw new UnclearRequest(
    'the request has no "create_request", "cancel_request" or "progress_request"',
  );
}

function isWatchRequest(request: Message): request is WatchRequest {
  return request.$typeName === 'etcdserverpb.WatchRequest';
}
