import { type CallContext, type CallReply, REPEAT_PREFIX } from '../api/call.ts';
import { EtcdError } from '../api/error.ts';
import { decodeError } from '../api/error_body.ts';
import { isDefinite, REPEAT_MS_MAX, takesIdempotencyKey } from '../api/idempotency.ts';
import { outcomeOfError } from '../api/outcome.ts';
import type { Cluster } from './cluster_members.ts';
import { callWithFailover, type RoutingHints } from './member_call.ts';

/**
 * Calls a unary method that does not wait for events. If the call of a write with an idempotency
 * key is lost, the gateway repeats it once, at another member if there is one.
 * @throws EtcdError if there is no reply
 */
export function callMethod(
  cluster: Cluster,
  destination: RoutingHints,
  path: string,
  body: string,
  context: CallContext,
): Promise<CallReply> {
  const send = (to: RoutingHints, own: CallContext) => {
    const marked = own.idempotency?.since ? REPEAT_PREFIX + path : path;
    return callWithFailover(cluster, to, (member) => member.call(marked, body, own));
  };
  const { idempotency, timeoutMs } = context;
  if (idempotency === undefined || !takesIdempotencyKey(path)) return send(destination, context);
  // A revision that this gateway has seen may be from before a restore.
  const repeated = { key: idempotency.key, since: idempotency.since || 1 };
  const endMs = Date.now() + Math.min(timeoutMs ?? REPEAT_MS_MAX, REPEAT_MS_MAX);
  return send(destination, context).catch(async (lost: unknown) => {
    const leftMs = endMs - Date.now();
    if (!(lost instanceof EtcdError) || outcomeOfError(lost) === 'none' || leftMs <= 0) throw lost;
    const again = { ...context, idempotency: repeated, timeoutMs: leftMs };
    const reply = await send({ ...destination, mustExist: true }, again).catch(() => null);
    // Any other error would deny the effect that the first call may have had.
    if (reply?.status === 200 || (reply && isDefinite(decodeError(reply.body).code))) return reply;
    throw lost;
  });
}
