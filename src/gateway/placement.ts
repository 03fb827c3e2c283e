import { hostOf, type Location } from '../api/placement/location.ts';

/**
 * Locations that host objects, by the continent from which a request came (request.cf.continent),
 * nearest first.
 */
const NEAREST: Readonly<Record<string, readonly Location[]>> = {
  AF: ['weur', 'eeur', 'enam'],
  AN: ['oc', 'apac-se', 'apac', 'enam'],
  AS: ['apac', 'apac-se', 'apac-ne', 'oc', 'weur', 'eeur', 'wnam'],
  EU: ['weur', 'eeur', 'enam'],
  NA: ['enam', 'wnam', 'weur'],
  OC: ['oc', 'apac-se', 'apac', 'apac-ne', 'wnam'],
  SA: ['enam', 'wnam', 'weur'],
};

/** Those members that are nearest to a client on that continent; none if no location is known. */
export function nearestMembers(
  members: readonly string[],
  locations: ReadonlyMap<string, Location>,
  continent: string | undefined,
): readonly string[] {
  for (const wanted of NEAREST[continent ?? ''] ?? []) {
    const there = members.filter((member) => {
      const location = locations.get(member);
      return location !== undefined && hostOf(location) === wanted;
    });
    if (there.length > 0) return there;
  }
  return [];
}
