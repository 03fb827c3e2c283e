import { Code, type Etcd, EtcdError } from '../client/index.ts';
import { KINDS, type Kind } from '../shared/metrics/usage.ts';
import { type Cost, projectedOf, withProjection } from './cost.ts';

/** The list makes a billed request to each member, so a look at the cost stops here. */
export const NAMED_MAX = 1_000;

/** The total cost of a deployment's named clusters. */
export interface NamedCost {
  readonly count: number;
  readonly monthSoFar: number;
  /** The usage of a month like the last hour. */
  readonly projection: ReadonlyMap<Kind, number>;
  /** How long each has existed. */
  readonly agesSeconds: readonly number[];
  /** Why the sums are not those of all clusters; null if they are. */
  readonly lacking: string | null;
}

/** @returns null if the deployment lists no named clusters */
export async function namedCost(etcd: Etcd, countMax = NAMED_MAX): Promise<NamedCost | null> {
  const projection = new Map<Kind, number>();
  const sum = { count: 0, monthSoFar: 0, projection, agesSeconds: [] as number[] };
  let lacking: string | null = null;
  try {
    for await (const cluster of etcd.clusters.list()) {
      if (sum.count === countMax) {
        return {
          ...sum,
          lacking: `there are more than ${countMax}, which edgetcd cost --all reads`,
        };
      }
      sum.count++;
      sum.monthSoFar += cluster.monthDollars;
      sum.agesSeconds.push((Date.now() - Date.parse(cluster.created)) / 1000);
      for (const kind of KINDS) {
        projection.set(kind, (projection.get(kind) ?? 0) + (cluster.projection?.[kind] ?? 0));
      }
      if (cluster.unreachable) lacking = `a member of ${cluster.name} does not respond`;
    }
  } catch (error) {
    if (!(error instanceof EtcdError) || error.code === Code.canceled) throw error;
    if (error.code === Code.notFound || error.code === Code.unimplemented) return null;
    const isRefused = error.code === Code.unauthenticated;
    lacking = isRefused
      ? 'their list needs a credential, such as the operator token'
      : error.message;
  }
  return { ...sum, lacking };
}

/** Adds them to the sums. What the plan includes counts once for all clusters. */
export function withNamed(own: Cost, named: NamedCost | null): Cost {
  if (named === null || named.count === 0 || own.monthSoFar === null) return own;
  const used = (kind: Kind): number => projectedOf(own, kind) + (named.projection.get(kind) ?? 0);
  // An app may use only its named clusters, so that the default cluster is younger.
  const oldest = named.agesSeconds.reduce((a, b) => Math.max(a, b), own.measured?.seconds ?? 0);
  return {
    ...withProjection(own, used),
    monthSoFar: own.monthSoFar + named.monthSoFar,
    measured: own.measured && {
      ...own.measured,
      seconds: Math.min(oldest, own.measured.windowSeconds),
    },
  };
}
