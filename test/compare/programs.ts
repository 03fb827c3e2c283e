import { dollarsOf } from '../../bench/cold/deployment.ts';
import { renderRows } from '../../bench/table.ts';
import { acceptance } from './accepted.ts';
import { FIGURES, type Figure, judge, median, type Pair, SEEDS, samplesOf } from './judge.ts';
import type { Finding, Part, Sides } from './part.ts';
import { runScenario } from './run.ts';
import { describeScenario, type Scenario, shrinkSteps } from './scenario.ts';

/** Programs that use the client. */
export function programs(scenarioOf: (seed: number) => Scenario): Part {
  return {
    name: 'programs',
    share: 1,
    compare: (seed, sides) => compareScenario(scenarioOf(seed), sides),
  };
}

export async function compareScenario(scenario: Scenario, sides: Sides): Promise<Finding[]> {
  // An accepted difference needs no more than two seeds, which saves most of the time.
  const isAccepted = (figure: Figure, pairs: readonly Pair[]) =>
    acceptance('programs', sides.earlier.name, findingOf(scenario, sides, figure, pairs));
  const { worse, pairs } = await judge(
    runner(scenario, sides),
    FIGURES,
    (suspects, pairs) => pairs.length >= 2 && suspects.every((figure) => isAccepted(figure, pairs)),
  );
  return worse.map((figure) => findingOf(scenario, sides, figure, pairs));
}

export function runner(scenario: Scenario, { earlier, later }: Sides) {
  return async (seed: number): Promise<Pair> => ({
    earlier: await runScenario(earlier, scenario, seed),
    later: await runScenario(later, scenario, seed),
  });
}

function costs(pairs: readonly Pair[], figure: Figure) {
  const dollars = (sideOf: (each: Figure) => keyof Pair) => {
    const of = (each: Figure) => median(samplesOf(pairs, each)[sideOf(each)]);
    return dollarsOf({
      requests: of('requests'),
      rowsRead: of('rows read'),
      rowsWritten: of('rows written'),
      activeSeconds: of('awake ms') / 1_000,
    });
  };
  const earlier = dollars(() => 'earlier');
  return {
    billRatio: dollars(() => 'later') / earlier,
    extraShare: dollars((each) => (each === figure ? 'later' : 'earlier')) / earlier - 1,
  };
}

function findingOf(
  scenario: Scenario,
  sides: Sides,
  figure: Figure,
  pairs: readonly Pair[],
): Finding {
  const { earlier, later } = samplesOf(pairs, figure);
  const failed = samplesOf(pairs, 'failed calls');
  const finding: Finding = {
    subject: scenario.workload,
    figure,
    size: scenario.calls + scenario.stored / 100,
    text: report(scenario, sides, pairs),
    facts: {
      ...scenario,
      figure,
      earlier: median(earlier),
      later: median(later),
      servesMore: median(failed.later) < median(failed.earlier),
      ...costs(pairs, figure),
    },
    async shrink(isOpen) {
      const shows = async (smaller: Scenario, seeds = SEEDS) => {
        const { worse, pairs } = await judge(
          runner(smaller, sides),
          [figure],
          (_, { length }) => length >= seeds,
        );
        const found = findingOf(smaller, sides, figure, pairs);
        return worse.length > 0 && isOpen(found) ? found : null;
      };
      // Two seeds guide the search, and all of them confirm its result.
      const steps = await shrinkSteps(scenario, async (each) => (await shows(each, 2)) !== null);
      for (const smaller of steps.reverse()) {
        const confirmed = await shows(smaller);
        if (confirmed) return confirmed;
      }
      return finding;
    },
  };
  return finding;
}

/** The scenario, each figure with its range over the seeds, and the first errors. */
export function report(scenario: Scenario, sides: Sides, pairs: readonly Pair[]): string {
  const range = (values: readonly number[]) => {
    const [low, high] = [Math.min(...values), Math.max(...values)].map(Math.round);
    return low === high ? `${low}` : `${low} to ${high}`;
  };
  const rows = FIGURES.map((figure) => {
    const { earlier, later } = samplesOf(pairs, figure);
    return [figure, range(earlier), range(later)];
  });
  const errors = (['earlier', 'later'] as const).flatMap((side) => {
    const runs = pairs.map((pair) => pair[side]);
    const outcomes = runs.flatMap(({ outcomes, bystander = [] }) => [...bystander, ...outcomes]);
    const all = [
      ...runs.flatMap(({ wrong = [] }) => wrong),
      ...outcomes.flatMap((each) => ('error' in each ? each.error : [])),
    ];
    return [...new Set(all)].slice(0, 3).map((error) => `${sides[side].name}: ${error}`);
  });
  const table = renderRows([['', sides.earlier.name, sides.later.name], ...rows]);
  return [`--scenario '${describeScenario(scenario)}'`, table.trimEnd(), ...errors].join('\n');
}
