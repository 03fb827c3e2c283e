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
