/** How one call of a program has ended. */
export type Outcome = { readonly ms: number } | { readonly error: string };

/** The differences that mean nothing, however small the figures are. */
const SLACK = {
  'wrong results': 0,
  'failed calls': 0,
  'slowest ms': 20,
  'bystander failures': 0,
  'bystander ms': 50,
  requests: 2,
  'rows read': 20,
  'rows written': 3,
  'awake ms': 500,
} as const;

export type Figure = keyof typeof SLACK;
export const FIGURES = Object.keys(SLACK) as Figure[];
export type Bill = Readonly<Record<'requests' | 'rows read' | 'rows written' | 'awake ms', number>>;

/** What a release has made of a scenario. Both releases have the calls in the same order. */
export interface Run {
  readonly outcomes: readonly Outcome[];
  /** The calls and the stream of other clients. A crowd's figures would hide these few. */
  readonly bystander?: readonly Outcome[];
  /** The checks of results that have failed. */
  readonly wrong?: readonly string[];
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
/** A call that fails early costs little, so one that is served now may cost so much more. */
const SERVED_COST = 3;
const SLOWEST_SHARE = 0.05;
const FAILURES: readonly Figure[] = ['failed calls', 'bystander failures'];

export function samplesOf(pairs: readonly Pair[], figure: Figure): Samples {
  return {
    earlier: pairs.map((pair) => figureOf(pair.earlier, pair, figure)),
    later: pairs.map((pair) => figureOf(pair.later, pair, figure)),
  };
}

function figureOf(run: Run, { earlier, later }: Pair, figure: Figure): number {
  const other = run === earlier ? later : earlier;
  switch (figure) {
    case 'wrong results':
      return run.wrong?.length ?? 0;
    case 'failed calls':
      return failures(run.outcomes);
    case 'slowest ms':
      return slowestMs(run.outcomes, other.outcomes);
    case 'bystander failures':
      return failures(run.bystander);
    case 'bystander ms':
      return slowestMs(run.bystander, other.bystander);
    default:
      return run.bill[figure];
  }
}

/** A release may take its time for the calls that the other one does not serve. */
function slowestMs(own: readonly Outcome[] = [], other: readonly Outcome[] = []): number {
  const times = own.flatMap((each, i) => (isServed(each) && isServed(other[i]) ? each.ms : []));
  const slowest = times.sort((a, b) => b - a).slice(0, Math.ceil(SLOWEST_SHARE * times.length));
  return slowest.reduce((sum, ms) => sum + ms / slowest.length, 0);
}

const isServed = (outcome?: Outcome) => outcome !== undefined && 'ms' in outcome;
const failures = (all: readonly Outcome[] = []) => all.filter((each) => !isServed(each)).length;
const served = ({ outcomes, bystander = [] }: Run) =>
  [...outcomes, ...bystander].filter(isServed).length;

/** By which factor the bill may grow, because the later release serves more with every seed. */
function allowance(pairs: readonly Pair[]): number {
  const gains = pairs.map(({ earlier, later }) => (served(later) + 1) / (served(earlier) + 1));
  return pairs.length > 1 && Math.min(...gains) > MORE_SERVED ? SERVED_COST * median(gains) : 1;
}

/**
 * Whether the later release is worse by these seeds: by over a fifth in the median, and in its best
 * run still worse than the earlier one in its worst. Calls that the earlier release always serves
 * need only fail with half of the seeds. Nothing excuses a wrong result.
 */
export function isWorse(figure: Figure, pairs: readonly Pair[]): boolean {
  const { earlier, later } = samplesOf(pairs, figure);
  if (figure === 'wrong results') return Math.max(...later) > 0;
  if (FAILURES.includes(figure) && Math.max(...earlier) === 0) return median(later) > 0;
  const factor = pairs.some((pair) => figure in pair.later.bill) ? allowance(pairs) : 1;
  const isApart = Math.min(...later) > Math.max(...earlier);
  return isApart && median(later) > factor * TOLERANCE * median(earlier) + SLACK[figure];
}

/** Once more calls have failed, the seeds go on for as long as they can change the verdict. */
function isSuspect(figure: Figure, pairs: readonly Pair[]): boolean {
  if (!FAILURES.includes(figure)) return isWorse(figure, pairs);
  const { earlier, later } = samplesOf(pairs, figure);
  const worst = Math.max(...earlier);
  return worst === 0 ? Math.max(...later) > 0 : Math.min(...later) > worst;
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = (sorted.length - 1) / 2;
  return ((sorted[Math.floor(middle)] ?? 0) + (sorted[Math.ceil(middle)] ?? 0)) / 2;
}

/**
 * Runs further seeds for as long as one of the figures is suspect, so most scenarios take one.
 * @param isEnough ends the runs before the last seed
 * @returns the figures that are worse by all seeds that have run
 */
export async function judge(
  run: (seed: number) => Promise<Pair>,
  figures: readonly Figure[] = FIGURES,
  isEnough = (_suspects: readonly Figure[], _pairs: readonly Pair[]) => false,
): Promise<{ worse: readonly Figure[]; pairs: readonly Pair[] }> {
  const pairs: Pair[] = [];
  while (pairs.length < SEEDS) {
    pairs.push(await run(pairs.length + 1));
    const suspects = figures.filter((figure) => isSuspect(figure, pairs));
    if (suspects.includes('wrong results')) return { worse: ['wrong results'], pairs };
    if (suspects.length === 0 || isEnough(suspects, pairs)) break;
  }
  const worse = figures.filter((figure) => isWorse(figure, pairs));
  // The other figures of a program that fails only follow from that.
  const failed = worse.filter((figure) => FAILURES.includes(figure));
  return { worse: failed.length > 0 ? failed : worse, pairs };
}
