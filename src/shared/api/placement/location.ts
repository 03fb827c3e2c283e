import { readPairs } from '../../lib/pairs.ts';

/**
 * The locations where Cloudflare can create an object. A location has an effect only at the
 * object's first use.
 */
export const LOCATIONS = [
  'wnam',
  'enam',
  'sam',
  'weur',
  'eeur',
  'apac',
  'apac-ne',
  'apac-se',
  'oc',
  'afr',
  'me',
] as const;
export type Location = (typeof LOCATIONS)[number];

/** Locations that host no objects, and the nearest one that does. */
const HOSTS = { sam: 'enam', afr: 'weur', me: 'eeur' } as const;

export type HostLocation = Exclude<Location, keyof typeof HOSTS>;

export const HOST_LOCATIONS = LOCATIONS.filter(isHost);

function isHost(location: Location): location is HostLocation {
  return !(location in HOSTS);
}

export function isLocation(text: string): text is Location {
  return (LOCATIONS as readonly string[]).includes(text);
}

/** Where an object is that was created with this location. */
export function hostOf(location: Location): HostLocation {
  return isHost(location) ? location : HOSTS[location];
}

/**
 * Parses `m1=weur,m2=enam`, the locations of members. They may include members that are added
 * later. Returns a description of the error if the text has another form.
 */
export function readLocations(text: string): ReadonlyMap<string, Location> | string {
  const locations = new Map<string, Location>();
  const pairs = text === '' ? [] : readPairs(text);
  if (typeof pairs === 'string') return pairs;
  for (const [name, location] of pairs) {
    if (!isLocation(location)) {
      return `${location} is not a location; there are ${LOCATIONS.join(', ')}`;
    }
    locations.set(name, location);
  }
  return locations;
}

/** Warnings for the operator about members that one outage can stop together. */
export function sharedPlaces(locations: ReadonlyMap<string, Location>): string[] {
  const members = new Map<Location, string[]>();
  for (const [name, location] of locations) {
    const host = hostOf(location);
    const words = host === location ? name : `${name} (${location} hosts no objects)`;
    members.set(host, [...(members.get(host) ?? []), words]);
  }
  return [...members].flatMap(([host, names]) =>
    names.length < 2
      ? []
      : [`ETCD_LOCATION_HINTS creates ${names.join(' and ')} in ${host}: an outage stops them all`],
  );
}
