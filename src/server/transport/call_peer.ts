import type { MemberId } from '../raft/message.ts';
import type { PeerTransport } from './peer_transport.ts';

/** A call that a member makes on its own behalf. @throws Error when the peer does not serve it */
export async function callPeer(
  links: Pick<PeerTransport, 'request'>,
  peer: MemberId,
  path: string,
  request: Uint8Array,
): Promise<Uint8Array> {
  const caller = { username: '', authRevision: 0 };
  const reply = await links.request(peer, { kind: 'call', path, request, caller });
  if (reply.call === null) throw new Error(reply.reason || 'it did not respond');
  if ('code' in reply.call) throw new Error(reply.call.message);
  return reply.call.response;
}
