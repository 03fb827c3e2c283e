import { peerLinkLimits } from '../../shared/config/peer_link.ts';

/**
 * Tells a stream of requests from those of a page view. A socket keeps its opener billed until a
 * further round trip has closed it, so only a stream gets one.
 * @param gapMs requests belong to one stream if they are closer than this, as heartbeats are
 * @param pauseMs a stream that resumes within this time needs no new proof
 */
export function steadyTraffic(nowMs: () => number, gapMs: number, pauseMs = gapMs): () => boolean {
  let lastMs = Number.NEGATIVE_INFINITY;
  let count = 0;
  return () => {
    const mostMs = count > peerLinkLimits.loneRequestsMax ? pauseMs : gapMs;
    count = nowMs() < lastMs + mostMs ? count + 1 : 1;
    lastMs = nowMs();
    return count > peerLinkLimits.loneRequestsMax;
  };
}
