import type { CallContext } from '../../api/call.ts';
import type { ServerCall } from './server_call.ts';

/** Reads a call's metadata, by the names that etcd's clients use, and its deadline. */
export function callContext({ headers, timeoutMs, credential }: ServerCall): CallContext {
  return {
    token: headers.get('token') ?? headers.get('authorization') ?? credential,
    timeoutMs,
    requireLeader: headers.get('hasleader') === 'true',
  };
}
