/** How one call of a program has ended. */
export type Outcome = { readonly ms: number } | { readonly error: string };

/** The differences that mean nothing, however small the figures are. */
const SLACK = {
  'failed calls': 0,
  'slowest ms': 20,
  requests: 2,
  'rows read': 20,
  'rows written': 3,
  'awake ms': 500,
} as const;

export type Figure = keyof typeof SLACK;
export const FIGURES = Object.keys(SLACK) as Figure[];
export type Bill = Readonly<Record<Exclude<Figure, 'failed calls' | 'slowest ms'>, number>>;

/** What a release has made of a scenario. Both releases have the calls in the same order. */
export interface Run {
  readonly outcomes: readonly Outcome[];
  readonly bill: Bill;
}

/** The runs of both releases with one seed. */
export type Pair = Readonly<Record<'earlier' | 'later', Run>>;
/** One figure of both releases, for each seed. */
export type Samples = Readonly<Record<keyof Pair, readonly number[]>>;

/** By chance, six runs of one release are all worse than six of an equal one once in 924 times. */
export const SEEDS = 6;
const TOLERANCE = 1.2;
const MORE_SERVED = 1.05;
const SLOWEST_SHARE = 0.05;

export function samplesOf(pairs: readonly Pair[], figure: Figure): Samples {
  return {
    earlier: pairs.map((pair) => figureOf(pair.earlier, pair, figure)),
    later: pairs.map((pair) => figureOf(pair.later, pair, figure)),
  };
}

/** A release that serves more calls may take its time for those. */
function figureOf(run: Run, { earlier, later }: Pair, figure: Figure): number {
  if (figure === 'failed calls') return run.outcomes.length - served(run);
  if (figure !== 'slowest ms') return run.bill[figure];
  const isCommon = (i: number) => [earlier, later].every(({ outcomes }) => isServed(outcomes[i]));
  const times = run.outcomes.flatMap((each, i) => (isServed(each) && isCommon(i) ? each.ms : []));
  const slowest = times.sort((a, b) => b - a).slice(0, Math.ceil(SLOWEST_SHARE * times.length));
  return slowest.reduce((sum, ms) => sum + ms / slowest.length, 0);
}

const isServed = (outcome?: Outcome) => outcome !== undefined && 'ms' in outcome;
const served = ({ outcomes }: Run) => outcomes.filter(isServed).length;

/**
 * Whether the later release is worse by these seeds: by over a fifth in the median, and in its best
 * run still worse than the earlier one in its worst. Calls that the earlier release always serves
 * need only fail with half of the seeds.
 */
export function isWorse(figure: Figure, { earlier, later }: Samples): boolean {
  if (figure === 'failed calls' && Math.max(...earlier) === 0) return median(later) > 0;
  const isApart = Math.min(...later) > Math.max(...earlier);
  return isApart && median(later) > TOLERANCE * median(earlier) + SLACK[figure];
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = (sorted.length - 1) / 2;
  return ((sorted[Math.floor(middle)] ?? 0) + (sorted[Math.ceil(middle)] ?? 0)) / 2;
}

/**
 * Runs further seeds for as long as one of the figures is worse, so most scenarios take one.
 * @param isEnough ends the runs before the last seed
 * @returns the figures that are worse by all seeds that have run
 */
export async function judge(
  run: (seed: number) => Promise<Pair>,
  figures: readonly Figure[] = FIGURES,
  isEnough = (_worse: readonly Figure[], _pairs: readonly Pair[]) => false,
): Promise<{ worse: readonly Figure[]; pairs: readonly Pair[] }> {
  const pairs: Pair[] = [];
  let worse = figures;
  while (worse.length > 0 && pairs.length < SEEDS && !isEnough(worse, pairs)) {
    const pair = await run(pairs.length + 1);
    pairs.push(pair);
    // A call that fails early costs little, so the bills say nothing.
    if (served(pair.later) > MORE_SERVED * served(pair.earlier)) {
      worse = worse.filter((figure) => !(figure in pair.later.bill));
    }
    worse = worse.filter((figure) => isWorse(figure, samplesOf(pairs, figure)));
  }
  // The other figures of a program that fails only follow from that.
  return { worse: worse.includes('failed calls') ? ['failed calls'] : worse, pairs };
}
