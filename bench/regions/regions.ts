import type { RegionPart } from '../options.ts';
import { measureLayouts } from './layouts.ts';
import { measureMove } from './move.ts';
import { measureNear } from './near.ts';
import { measureReadCost } from './read_cost.ts';
import { measureWatchers } from './watchers.ts';

/** Measures one part for so many seconds a row. @returns its tables, as markdown */
type Measure = (
  seconds: number,
  signal: AbortSignal,
  progress: (text: string) => void,
  watchers: number,
) => Promise<string>;

const measures: Readonly<Record<RegionPart, Measure>> = {
  layouts: measureLayouts,
  move: measureMove,
  near: measureNear,
  cost: measureReadCost,
  watchers: measureWatchers,
};

/**
 * Measures at the distances of src/shared/api/placement/round_trips.ts. @returns tables, as
 * markdown
 */
export async function measureRegions(
  parts: readonly RegionPart[],
  ...args: Parameters<Measure>
): Promise<string> {
  const tables: string[] = [];
  for (const part of parts) tables.push(await measures[part](...args));
  return tables.join('\n\n');
}
