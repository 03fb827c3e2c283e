import { HOST_LOCATIONS, type HostLocation } from './location.ts';

/** The continents of clients, as in `request.cf.continent`. */
export const CONTINENTS = ['AF', 'AS', 'EU', 'NA', 'OC', 'SA'] as const;
export type Continent = (typeof CONTINENTS)[number];

/** A location of objects, or the Cloudflare site near the clients of a continent. */
export type Place = HostLocation | Continent;
export const PLACES: readonly Place[] = [...HOST_LOCATIONS, ...CONTINENTS];

/**
 * Median round trips in milliseconds from a place to each of the locations.
 *
 * Cloudflare publishes none, so these are Azure's of July 2026 between regions in the same parts of
 * the world (https://learn.microsoft.com/azure/networking/azure-network-latency): West US, East US,
 * West Europe (Amsterdam), Poland Central, East Asia (Hong Kong), Japan East, Southeast Asia
 * (Singapore) and Australia East (Sydney). The clients are in South Africa North, Central India,
 * Germany West Central, Central US, Australia Southeast (Melbourne) and Brazil South. Azure states
 * less than 2 ms between two data centres of a region.
 */
const ROUND_TRIPS_MS: Readonly<Record<Place, readonly number[]>> = {
  wnam: [2, 74, 153, 169, 154, 110, 174, 145],
  enam: [73, 2, 85, 102, 212, 172, 235, 199],
  weur: [152, 87, 2, 26, 206, 238, 174, 270],
  eeur: [164, 101, 23, 2, 203, 248, 183, 276],
  apac: [148, 211, 200, 203, 2, 49, 34, 118],
  'apac-ne': [108, 171, 232, 247, 49, 2, 72, 103],
  'apac-se': [172, 237, 171, 185, 40, 74, 2, 96],
  oc: [147, 203, 265, 281, 125, 105, 96, 2],
  AF: [273, 220, 166, 184, 211, 248, 180, 269],
  AS: [223, 202, 138, 151, 90, 127, 59, 151],
  EU: [149, 95, 11, 23, 195, 235, 167, 265],
  NA: [42, 29, 112, 129, 177, 137, 198, 178],
  OC: [151, 209, 265, 278, 119, 115, 89, 16],
  SA: [172, 120, 187, 204, 318, 265, 338, 297],
};

/** Round trips that replace those of the table, by place and location. */
export type RoundTrips = Readonly<
  Partial<Record<Place, Readonly<Partial<Record<HostLocation, number>>>>>
>;

/** Where the platform creates an object without a hint: near the client that uses it first. */
export function nearestLocation(from: Place, given: RoundTrips): HostLocation {
  const byDistance = (a: HostLocation, b: HostLocation) =>
    roundTripMs(from, a, given) - roundTripMs(from, b, given);
  return [...HOST_LOCATIONS].sort(byDistance)[0] ?? 'weur';
}

export function roundTripMs(from: Place, to: HostLocation, given: RoundTrips): number {
  const reverse = isHost(from) ? given[to]?.[from] : undefined;
  return given[from]?.[to] ?? reverse ?? ROUND_TRIPS_MS[from][HOST_LOCATIONS.indexOf(to)] ?? 0;
}

function isHost(place: Place): place is HostLocation {
  return (HOST_LOCATIONS as readonly string[]).includes(place);
}
