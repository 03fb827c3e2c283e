import { hostOf, isLocation } from '../../shared/api/placement/location.ts';
import { locationInUrl, nameInUrl } from '../../shared/api/placement/peer_url.ts';
import { parsePairs } from '../../shared/lib/pairs.ts';

/**
 * The number of members that may share an isolate with this one, itself included: those of the same
 * deployment that Cloudflare creates in the same location. Invalid lists are reported elsewhere.
 * @param cluster ETCD_INITIAL_CLUSTER, which omits members that were added later
 * @param hints ETCD_LOCATION_HINTS
 */
export function neighbours(name: string, cluster: string, hints: string): number {
  const urls = new Map(parsePairs(cluster));
  const own = urls.get(name) ?? `do://${name}`;
  if (nameInUrl(own) === '') return 1;
  // A move names its members after their location, and may have brought all others there.
  if (!urls.has(name) && isLocation(name.replace(/-\d+$/, ''))) return Math.max(1, urls.size);
  const locations = new Map(parsePairs(hints));
  const placeOf = (member: string, url: string): string => {
    const hint = locationInUrl(url) ?? locations.get(member) ?? '';
    return isLocation(hint) ? hostOf(hint) : hint;
  };
  const place = placeOf(name, own);
  const others = [...urls].filter(([member, url]) => {
    return member !== name && nameInUrl(url) !== '' && placeOf(member, url) === place;
  });
  return 1 + others.length;
}
