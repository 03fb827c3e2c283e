import type { ObjectBoundSummary } from './object_bounds.ts';
import { type ObjectsSummary, type Ratios, ratio } from './objects_summary.ts';

/** The runtime's own limit, relative to what the rival does in the same benchmark. */
export interface LimitSummary extends ObjectBoundSummary {
  readonly ratios: Ratios;
}

/** @param results of all APIs: those of the first one count, in turn with which the limits ran */
export function compareLimits(
  bounds: readonly ObjectBoundSummary[],
  results: readonly ObjectsSummary[],
): LimitSummary[] {
  return bounds.map((each) => {
    const { kind, connections, limit } = each;
    const same = (result: ObjectsSummary): boolean =>
      result.kind === kind && result.connections === connections;
    const rival = results.find(same)?.rival;
    const ratios = {
      rate: ratio(limit.perSecond, rival?.perSecond),
      p99: ratio(limit.p99Ms, rival?.p99Ms),
      cpu: ratio(limit.cpuUsPerRequest, rival?.cpuUsPerRequest),
    };
    return { ...each, ratios };
  });
}
