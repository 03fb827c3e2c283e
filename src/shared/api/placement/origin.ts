import type { HostLocation } from './location.ts';
import { CONTINENTS, PLACES, type Place, roundTripMs } from './round_trips.ts';

/** Where a request comes from: the fields of `request.cf` that say so. */
export interface Origin {
  readonly continent?: unknown;
  readonly latitude?: unknown;
  readonly longitude?: unknown;
  /** The platform has placed the Worker away from its visitor, so `request.cf` does not apply. */
  readonly isPlaced?: boolean;
}

/** Latitude and longitude of the cities between which the round trips were measured. */
const COORDINATES: Readonly<Record<Place, readonly [number, number]>> = {
  wnam: [37.8, -122.4],
  enam: [37.4, -79.8],
  weur: [52.4, 4.9],
  eeur: [52.2, 21],
  apac: [22.3, 114.2],
  'apac-ne': [35.7, 139.8],
  'apac-se': [1.3, 103.8],
  oc: [-33.9, 151.2],
  AF: [-25.7, 28.2],
  AS: [18.6, 73.9],
  EU: [50.1, 8.7],
  NA: [41.6, -93.6],
  OC: [-37.8, 145],
  SA: [-23.6, -46.6],
};

const RADIANS = Math.PI / 180;

/**
 * The place of the table that stands for the origin; null if the platform has named none.
 * @param placed where the Worker runs if the platform has placed it: EDGETCD_WORKER_LOCATION
 */
export function placeOf(origin: Origin | undefined, placed: Place | null = null): Place | null {
  if (origin === undefined) return null;
  if (origin.isPlaced) return placed;
  const latitude = Number.parseFloat(String(origin.latitude));
  const longitude = Number.parseFloat(String(origin.longitude));
  if (Number.isFinite(latitude + longitude)) {
    return least(PLACES, (place) => haversine(latitude, longitude, COORDINATES[place]));
  }
  const continent = origin.continent === 'AN' ? 'OC' : origin.continent;
  return CONTINENTS.find((each) => each === continent) ?? null;
}

/** The nearest of the locations; null if there is none, or if the origin is unknown. */
export function nearestTo<L extends HostLocation>(
  origin: Origin | undefined,
  locations: readonly L[],
): L | null {
  const from = placeOf(origin);
  return from === null ? null : least(locations, (to) => roundTripMs(from, to, {}));
}

/** Rises with the distance on the globe. */
function haversine(latitude: number, longitude: number, to: readonly [number, number]): number {
  const north = Math.sin(((to[0] - latitude) * RADIANS) / 2);
  const east = Math.sin(((to[1] - longitude) * RADIANS) / 2);
  return north ** 2 + Math.cos(latitude * RADIANS) * Math.cos(to[0] * RADIANS) * east ** 2;
}

function least<T>(items: readonly T[], measure: (item: T) => number): T | null {
  const values = items.map(measure);
  return items[values.indexOf(Math.min(...values))] ?? null;
}
