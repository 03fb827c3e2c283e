import type { CallContext } from '../../../shared/api/call.ts';
import { Code } from '../../../shared/api/errors/error.ts';
import { decodeError, encodeStreamError } from '../../../shared/api/errors/error_body.ts';
import { callMethod } from '../calls/method_call.ts';
import { methodResponse } from '../http/responses.ts';
import type { Deployment } from '../members/deployment.ts';
import { callDestination } from '../members/member_call.ts';
import { KEEPALIVE_PATH, openEndedHeaders } from './open_stream.ts';

/** Exactly one request, which no decoder can refuse. The stream has etcd's errors for the rest. */
const ONE_ID = /^\{ ?"ID": ?(?:"[1-9]\d{0,18}"|[1-9]\d{0,18}) ?\}\n?$/;
const ID_MAX = 2n ** 63n - 1n;

/**
 * Most keepalives over HTTP are a stream of one request. As a call, that shares a batch with others
 * and costs half as much.
 * @returns the response of the stream; null if the caller must open one
 * @throws EtcdError if there is no reply
 */
export async function renewByCall(
  request: Request,
  { cluster }: Deployment,
  { path, body, context }: { path: string; body: string; context: CallContext },
): Promise<Response | null> {
  if (path !== KEEPALIVE_PATH || context.requireLeader || context.freshness) return null;
  if ((context.timeoutMs ?? 1) <= 0) return null;
  if (!ONE_ID.test(body) || BigInt(body.replace(/\D/g, '')) > ID_MAX) return null;
  // A second renewal does no harm, so it is repeated like a read.
  const to = { ...callDestination(request, path), read: true, needsLeader: true };
  const reply = await callMethod(cluster, to, path, body, context);
  if (reply.status === 200) {
    return new Response(`{"result":${reply.body}}\n`, { headers: openEndedHeaders() });
  }
  if (reply.retry) return methodResponse(reply.status, reply.body);
  const error = decodeError(reply.body);
  // A member of an earlier release serves only the stream.
  if (error.code === Code.unimplemented) return null;
  const failure = encodeStreamError(error);
  return methodResponse(failure.status, failure.body);
}
