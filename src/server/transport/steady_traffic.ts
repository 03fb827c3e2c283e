import { peerLinkLimits } from '../../shared/config/peer_link.ts';

/**
 * Tells a stream of requests from those of a page view. A socket keeps both objects billed until a
 * further round trip has closed it, so only a stream gets one.
 * @param gapMs requests belong to one stream if they are closer than this, as heartbeats are
 */
export function steadyTraffic(nowMs: () => number, gapMs: number): () => boolean {
  let lastMs = Number.NEGATIVE_INFINITY;
  let count = 0;
  return () => {
    count = nowMs() < lastMs + gapMs ? count + 1 : 1;
    lastMs = nowMs();
    return count > peerLinkLimits.loneRequestsMax;
  };
}
