import { replicaLimits } from '../../config/reads/replicas.ts';
import type { EnvReader } from '../../lib/env_reader.ts';
import type { Jurisdiction } from './jurisdiction.ts';
import { HOST_LOCATIONS, type HostLocation, hostOf, isLocation, LOCATIONS } from './location.ts';

/** Where a deployment may have replicas, and the names of their objects. */

/** A replica of a cluster. Number 0 follows the members, and feeds the others of its location. */
export interface ReplicaPlace {
  /** What the names of the cluster's objects begin with. */
  readonly cluster: string;
  readonly location: HostLocation;
  readonly number: number;
}

export interface ReplicaSettings {
  /** Empty: the deployment has no replicas. */
  readonly locations: readonly HostLocation[];
  /** The most replicas of one cluster in one location. */
  readonly countMax: number;
}

const LOCATIONS_IN: Readonly<Record<Jurisdiction, readonly HostLocation[]>> = {
  eu: ['weur', 'eeur'],
  us: ['wnam', 'enam'],
  fedramp: ['wnam', 'enam'],
  'fedramp-high': ['wnam', 'enam'],
};

export function replicaObject({ cluster, location, number }: ReplicaPlace): string {
  return `${cluster}/${replicaName(location, number)}`;
}

/** The name of a replica beside those of the members, which have no slash. */
export function replicaName(location: HostLocation, number: number): string {
  return `replicas/${location}/${number}`;
}

/** The inverse of {@link replicaObject}; null for any other object. */
export function replicaOf(objectName: string): ReplicaPlace | null {
  const [, cluster, name, number] = /^(.*)\/replicas\/([^/]+)\/(\d+)$/.exec(objectName) ?? [];
  const location = HOST_LOCATIONS.find((each) => each === name);
  if (cluster === undefined || location === undefined) return null;
  return { cluster, location, number: Number(number) };
}

/** The locations in which a cluster may have replicas: its data stays in its jurisdiction. */
export function replicaLocations(
  { locations }: ReplicaSettings,
  jurisdiction: Jurisdiction | null,
): readonly HostLocation[] {
  if (jurisdiction === null) return locations;
  return locations.filter((location) => LOCATIONS_IN[jurisdiction].includes(location));
}

export function isAllowed(
  { location, number }: ReplicaPlace,
  settings: ReplicaSettings,
  jurisdiction: Jurisdiction | null,
): boolean {
  return number < settings.countMax && replicaLocations(settings, jurisdiction).includes(location);
}

/** @param isWhole all members of the cluster are objects of this deployment */
export function readReplicas(
  read: EnvReader<'EDGETCD_REPLICAS' | 'EDGETCD_REPLICAS_MAX'>,
  isWhole: boolean,
): ReplicaSettings {
  const { perLocation, perLocationMax } = replicaLimits;
  const countMax = read.number('EDGETCD_REPLICAS_MAX', perLocation, 1);
  if (countMax > perLocationMax) {
    read.refuse(
      `EDGETCD_REPLICAS_MAX is at most ${perLocationMax}, not ${countMax}: one replica feeds all others of its location`,
    );
  }
  const text = read.text('EDGETCD_REPLICAS');
  if (text === null) return { locations: [], countMax };
  const names = text === 'all' ? HOST_LOCATIONS : text.split(',').map((name) => name.trim());
  if (!names.every(isLocation)) {
    read.refuse(
      `EDGETCD_REPLICAS must be "all" or a list of ${LOCATIONS.join(', ')}, not "${text}"`,
    );
  } else if (!isWhole) {
    read.refuse(
      'EDGETCD_REPLICAS needs all members in one deployment, as `edgetcd dev` and `edgetcd deploy` ' +
        'run them: in a federation, add a member near the readers instead',
    );
  }
  return { locations: [...new Set(names.filter(isLocation).map(hostOf))], countMax };
}
