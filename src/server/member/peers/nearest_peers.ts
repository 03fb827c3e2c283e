import { hostOf, isLocation, type Location } from '../../../shared/api/placement/location.ts';
import { locationInUrl, nameInUrl } from '../../../shared/api/placement/peer_url.ts';
import { roundTripMs } from '../../../shared/api/placement/round_trips.ts';
import type { MemberId } from '../../raft/message.ts';

/**
 * The peers, the nearest first; none if a distance is unknown. If no object has a location, they
 * are near each other, because the first of them has created the others.
 */
export function nearestPeers(
  members: readonly { readonly id: MemberId; readonly url: string }[],
  selfId: MemberId,
  locations: ReadonlyMap<string, Location>,
): MemberId[] {
  if (members.some(({ url }) => nameInUrl(url) === '')) return [];
  const placed = members.flatMap(({ id, url }) => {
    const location = locationInUrl(url) ?? locations.get(nameInUrl(url));
    return location && isLocation(location) ? [{ id, host: hostOf(location) }] : [];
  });
  const own = placed.find(({ id }) => id === selfId)?.host;
  if (placed.length > 0 && placed.length < members.length) return [];
  const sorted = own
    ? placed.sort((a, b) => roundTripMs(own, a.host, {}) - roundTripMs(own, b.host, {}))
    : members;
  return sorted.map(({ id }) => id).filter((id) => id !== selfId);
}
