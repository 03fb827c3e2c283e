import { Code, type Etcd, EtcdError } from '../client/index.ts';
import { costBeyondIncluded, costOf, KINDS, type Kind } from '../shared/metrics/usage.ts';
import { type Cost, PLAN_DOLLARS } from './cost.ts';

/** The list makes a billed request to each member, so a look at the cost stops here. */
export const NAMED_MAX = 1_000;

/** The total cost of a deployment's named clusters. */
export interface NamedCost {
  readonly count: number;
  readonly monthSoFar: number;
  /** The usage of a month like the last hour. */
  readonly projection: ReadonlyMap<Kind, number>;
  /** Why the sums are not those of all clusters; null if they are. */
  readonly lacking: string | null;
}

/** @returns null if the deployment lists no named clusters */
export async function namedCost(etcd: Etcd, countMax = NAMED_MAX): Promise<NamedCost | null> {
  const projection = new Map<Kind, number>();
  const sum = { count: 0, monthSoFar: 0, projection };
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
  const used = (kind: Kind): number =>
    (own.kinds.find((each) => each.kind === kind)?.projected ?? 0) +
    (named.projection.get(kind) ?? 0);
  const total = (price: typeof costOf): number =>
    KINDS.reduce((sum, kind) => sum + price(kind, used(kind)), 0);
  return {
    ...own,
    monthSoFar: own.monthSoFar + named.monthSoFar,
    month: total(costOf),
    monthAsleep: costOf('storage', used('storage')),
    monthBill: PLAN_DOLLARS + total(costBeyondIncluded),
  };
}
