import { rejectPeer } from '../calls/metrics_auth.ts';
import { type BodyBounds, readBuffer } from '../http/body.ts';
import { unrouted } from '../http/not_found.ts';
import { textError } from '../http/responses.ts';
import type { Deployment } from '../members/deployment.ts';

/**
 * The peer route of a federation: delivers messages to the member of this deployment and returns
 * its response. Peers are edgetcd members that retry on their own, so errors are plain text.
 */
export async function forwardToMember(
  request: Request,
  site: Deployment,
  bounds: BodyBounds,
): Promise<Response> {
  const { peerSecret, members } = site.settings;
  if (peerSecret === null) return unrouted(request, '/raft');
  const refused = rejectPeer(request, peerSecret);
  if (refused !== null) return refused;
  const member = request.headers.get('x-etcd-endpoint') ?? (members.length === 1 ? members[0] : '');
  if (!member || !site.cluster.has(member)) return textError(404, 'no such member here');
  const stub = site.cluster.stub(member);
  if (request.headers.get('upgrade') === 'websocket') {
    // A new request, so that no other header of the peer's request reaches the member.
    const upgrade = new Request('http://member/raft', { headers: { upgrade: 'websocket' } });
    return stub.fetch(upgrade).catch(unavailable);
  }
  if (request.method !== 'POST') return textError(405, 'Method Not Allowed', { Allow: 'POST' });
  const body = await readBuffer(request, bounds);
  try {
    const answer = await stub.raft(body);
    return new Response(answer, { headers: { 'Content-Type': 'application/cbor' } });
  } catch (error) {
    return unavailable(error);
  }
}

function unavailable(error: unknown): Response {
  return textError(503, error instanceof Error ? error.message : 'the member is not available');
}
