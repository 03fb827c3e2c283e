import { runsOf } from '../measure.ts';
import { median, ratioOf, type SystemSummary, summarizeSystem } from '../summary.ts';
import type { System } from '../system.ts';
import type { ObjectsSeries } from './series.ts';

/** Ours to the rival's; null: there is no rival, or no figure. */
export type Ratios = Readonly<Record<'rate' | 'p99' | 'cpu', number | null>>;

/** All rounds of one kind with one number of connections, by one API. */
export interface ObjectsSummary extends Pick<ObjectsSeries, 'via' | 'kind' | 'connections'> {
  readonly ours: SystemSummary;
  readonly rival: SystemSummary | null;
  readonly ratios: Ratios;
  /** The largest part of a core that the load generator used in a run. */
  readonly generatorShare: number;
}

export function summarizeObjects(series: ObjectsSeries, seconds: number): ObjectsSummary {
  const { via, kind, connections, rounds } = series;
  const summaryOf = (system: System['name']): SystemSummary | null => {
    const runs = runsOf(series, system);
    return runs.length === 0 ? null : summarizeSystem(runs, seconds);
  };
  const [ours, rival] = [summarizeSystem(runsOf(series, 'ours'), seconds), summaryOf('rival')];
  const ratios = {
    rate: rival === null ? null : median(rounds.map(ratioOf)),
    p99: ratio(ours.p99Ms, rival?.p99Ms),
    cpu: ratio(ours.cpuUsPerRequest, rival?.cpuUsPerRequest),
  };
  const shares = rounds.flat().map((run) => run.generatorShare);
  return { via, kind, connections, ours, rival, ratios, generatorShare: Math.max(...shares) };
}

export function ratio(ours: number | null, rival: number | null | undefined): number | null {
  return ours === null || rival === null || rival === undefined ? null : ours / rival;
}
