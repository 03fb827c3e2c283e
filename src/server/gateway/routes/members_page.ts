import type { MemberRpc } from '../../../shared/api/call.ts';
import { clientUrlOf } from '../calls/client_url.ts';
import { rejectPeer } from '../calls/metrics_auth.ts';
import { textError } from '../http/responses.ts';
import type { Deployment } from '../members/deployment.ts';
import { callWithFailover, destinationOf } from '../members/member_call.ts';

/**
 * Serves GET /members, which etcd has on its peer port: proxies and joining members use it to find
 * the cluster. It is not a method, so authentication does not protect it. A deployment that is not
 * open requires the peer secret.
 */
export async function showMembers(request: Request, site: Deployment): Promise<Response> {
  if (request.method !== 'GET') return textError(405, 'Method Not Allowed', { Allow: 'GET' });
  const { open, peerSecret } = site.settings;
  if (!open) {
    if (peerSecret === null) return textError(404, '404 page not found');
    const refused = rejectPeer(request, peerSecret);
    if (refused !== null) return refused;
  }
  const origin = clientUrlOf(request, site);
  const ask = (member: MemberRpc) => member.v2({ kind: 'peers', origin }, null, site.admission);
  const { status, headers, body } = await callWithFailover(
    site.cluster,
    destinationOf(request, true),
    ask,
  );
  return new Response(body, { status, headers });
}
