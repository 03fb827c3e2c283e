import type { CallContext } from '../../shared/api/call.ts';
import { freshnessOf } from '../../shared/api/freshness_headers.ts';
import { requiresLeader, tokenOfMetadata } from '../../shared/api/grpc_metadata.ts';
import { IDEMPOTENCY_KEY, IDEMPOTENCY_SINCE } from '../../shared/api/idempotency.ts';
import { idempotencyOf } from '../../shared/api/idempotency_headers.ts';
import type { ServerCall } from './server_call.ts';

/** Reads a call's metadata, by the names that etcd's clients use. @throws EtcdError */
export function callContext({ headers, timeoutMs, credential }: ServerCall): CallContext {
  return {
    token: tokenOfMetadata(headers) ?? credential,
    timeoutMs,
    requireLeader: requiresLeader(headers),
    idempotency: idempotencyOf(headers.get(IDEMPOTENCY_KEY), headers.get(IDEMPOTENCY_SINCE)),
    freshness: freshnessOf(headers),
  };
}
