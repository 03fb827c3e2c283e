import type { MemberId } from '../../raft/message.ts';
import { majoritySize } from '../../raft/quorum.ts';
import type { FrameReply } from '../../transport/frame.ts';
import { PeerRefusal } from '../../transport/peer_link.ts';
import type { JoinEnvironment } from '../bootstrap/join_environment.ts';
import type { ClusterIdentity } from '../identity.ts';
import type { PeerSet } from '../peers/peer_set.ts';

/** How long to wait before the next request to the peers that did not respond. */
const RETRY_MS = 250;

/**
 * Introduces a new member to its peers at its first start. The member may take part once enough of
 * them have recorded its database id. Resolves to null then, or to the reply of a peer that rejects
 * the member.
 *
 * A founder needs all peers, because no peer knows more of the cluster than the founder does. So
 * all members must be reachable once when a cluster first starts; later starts need none. A member
 * that joins later needs a majority, as any decision of the cluster does: it may replace a member
 * that never comes back.
 */
export async function registerWithPeers(
  { links, directory }: Pick<PeerSet, 'links' | 'directory'>,
  { arrived: isAdded = false }: Pick<ClusterIdentity, 'arrived'>,
  env: Pick<JoinEnvironment, 'sleep' | 'reportWaiting'>,
): Promise<FrameReply | null> {
  let missing: readonly MemberId[] = links.peerIds;
  const missingMax = isAdded ? Math.max(0, missing.length - majoritySize(missing.length)) : 0;
  for (;;) {
    const silent: MemberId[] = [];
    let rejection: FrameReply | null = null;
    let obstacle: string | null = null;
    const sendHello = async (peer: MemberId) => {
      try {
        // With any response but a rejection, the peer has recorded the database id.
        const reply = await links.request(peer, { kind: 'hello' });
        if (isRejection(reply)) rejection ??= reply;
      } catch (error) {
        silent.push(peer);
        if (error instanceof PeerRefusal) obstacle ??= error.message;
      }
    };
    await Promise.all(missing.map(sendHello));
    if (rejection !== null) return rejection;
    missing = missing.filter((peer) => silent.includes(peer));
    if (missing.length <= missingMax) return null;
    const names = missing.map((id) => directory.nameOf(id) || id).join(', ');
    env.reportWaiting(`waiting for ${names}${obstacle === null ? '' : `: ${obstacle}`}`);
    await env.sleep(RETRY_MS);
  }
}

function isRejection({ status }: FrameReply): boolean {
  return status === 'refused' || status === 'removed';
}
