import { type Cost, projectedOf, withProjection } from './cost.ts';
import type { NamedCost } from './named_cost.ts';

/** The metrics count the time before a store existed as idle. What people read must not. */

const HOUR_SECONDS = 3_600;

/** The cost of a month like the measured time alone. Sleep is measured, and stays part of it. */
export function atMeasuredRate(cost: Cost, measured = cost.measured): Cost {
  if (measured === null || cost.monthSoFar === null) return cost;
  const factor = measured.windowSeconds / Math.max(1, measured.seconds);
  // The storage is that of now, and no rate.
  return withProjection(
    cost,
    (kind) => projectedOf(cost, kind) * (kind === 'storage' ? 1 : factor),
  );
}

/** Such as `the last 8 minutes`. */
export function measuredTime({ measured }: Cost): string {
  const seconds = measured?.seconds ?? HOUR_SECONDS;
  if (seconds >= HOUR_SECONDS) return 'the last hour';
  if (seconds >= 120) return `the last ${Math.floor(seconds / 60)} minutes`;
  return seconds < 2 ? 'the last second' : `the last ${Math.floor(seconds)} seconds`;
}

/** Why the projected month may differ from a real one; null if a whole hour is measured. */
export function measuredNote(cost: Cost, named: NamedCost | null): string | null {
  const { measured } = cost;
  if (measured === null) {
    return (
      'The measured time is unknown, because a part of the store runs 0.10.0 or earlier. ' +
      'If the store is younger than an hour, these figures are too low.'
    );
  }
  if (measured.seconds < HOUR_SECONDS) {
    return (
      `Only ${measuredTime(cost)} could be measured, as in a store that is younger than an hour. ` +
      'Its start or an import counts as if it repeated all month, so look again after an hour.'
    );
  }
  const young = named?.agesSeconds.filter((seconds) => seconds < HOUR_SECONDS).length ?? 0;
  if (young === 0) return null;
  return (
    `Named clusters that are younger than an hour (${young}) count only with their use so far. ` +
    '`edgetcd cost --cluster NAME` shows the rate of one.'
  );
}
