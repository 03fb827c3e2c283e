import type { EnvReader } from '../../lib/env_reader.ts';
import { type Location, readLocations } from './location.ts';

/** The jurisdictions in which Cloudflare can keep an object and its data. */
export const JURISDICTIONS = ['eu', 'us', 'fedramp', 'fedramp-high'] as const;
export type Jurisdiction = (typeof JURISDICTIONS)[number];

/** The part of a Durable Object namespace that restricts it. Namespaces of tests lack it. */
interface Restrictable {
  jurisdiction?(jurisdiction: Jurisdiction): this;
}

/**
 * The objects of a jurisdiction. They are others than those of the same names elsewhere, so gateway
 * and members must use the same ones.
 */
export function objectsIn<N extends Restrictable>(
  namespace: N,
  jurisdiction: Jurisdiction | null,
): N {
  if (jurisdiction === null) return namespace;
  const restricted = namespace.jurisdiction?.(jurisdiction);
  if (restricted === undefined) throw new Error('the namespace has no jurisdictions');
  return restricted;
}

/**
 * The bucket for the backups of a named cluster. One in another jurisdiction than its deployment
 * has a binding of its own, such as BACKUPS_EU, and without that no backups.
 */
export function bucketIn<Bucket>(
  bindings: { readonly BACKUPS?: Bucket },
  cluster: Jurisdiction | null,
  deployment: Jurisdiction | null,
): Bucket | undefined {
  if (cluster === null || cluster === deployment) return bindings.BACKUPS;
  return Reflect.get(bindings, `BACKUPS_${cluster.toUpperCase().replace('-', '_')}`);
}

/** Where the platform creates and keeps the members of a deployment, by its variables. */
export function readPlacement(read: EnvReader<'ETCD_LOCATION_HINTS' | 'EDGETCD_JURISDICTION'>) {
  const hints = readLocations(read.text('ETCD_LOCATION_HINTS') ?? '');
  if (typeof hints === 'string') read.refuse(`ETCD_LOCATION_HINTS: ${hints}`);
  const isRestricted = read.text('EDGETCD_JURISDICTION') !== null;
  return {
    locations: typeof hints === 'string' ? new Map<string, Location>() : hints,
    jurisdiction: isRestricted ? read.choice('EDGETCD_JURISDICTION', JURISDICTIONS, 'eu') : null,
  };
}
