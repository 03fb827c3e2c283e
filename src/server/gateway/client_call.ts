import type { CallContext, CallReply } from '../../shared/api/call.ts';
import { methodOf, takesFreshness } from '../../shared/api/methods.ts';
import { must } from '../../shared/lib/assert.ts';
import { traitsOf } from './body_traits.ts';
import { withClientUrl } from './client_url.ts';
import type { Deployment } from './deployment.ts';
import { linearizableBody, withProvenance } from './earlier_reads.ts';
import { invocationOf, workerContext } from './invocation.ts';
import { callDestination } from './member_call.ts';
import { callMethod } from './method_call.ts';
import { knownBody } from './text_fields.ts';

/**
 * Serves a client's unary call that does not wait for events, whichever door it came through. The
 * isolate's cache answers it if it can.
 * @throws EtcdError if there is no reply
 */
export function serveCall(
  request: Request,
  site: Deployment,
  { path, body: given, context }: { path: string; body: string; context: CallContext },
): Promise<CallReply> {
  const { cluster, cache } = site;
  const traits = traitsOf(given);
  const body = knownBody(cluster, must(methodOf(path), 'a method has this path'), given, traits);
  const { freshness } = context;
  if (freshness === undefined || !takesFreshness(path)) {
    const own = withClientUrl(context, request, site, path);
    return callMethod(cluster, callDestination(request, path, traits), path, body, own);
  }
  const send = async (own: CallContext) => {
    // Most of these reads need no read index, so the nearest member is the fastest.
    const destination = { ...callDestination(request, path, traits), confirms: false };
    const sent = traits.isSerializable ? linearizableBody(path, body) : body;
    const reply = await callMethod(cluster, destination, path, sent, own);
    return withProvenance(path, own, reply);
  };
  if (request.headers.has('x-etcd-endpoint')) return send(context);
  const { context: background } = invocationOf(request);
  // The runtime may hold the clock back at a pending timer. Only a Worker's request begins with
  // none, so only there has the clock at least the time at which the request arrived.
  const isClockTrusted = workerContext(invocationOf(request)) !== undefined;
  if (freshness.isLeased && !isClockTrusted) return send(context);
  return cache.read({ cluster, path, body, context, send, background });
}
