import { parseArgs } from 'node:util';
import { must } from '../../src/shared/lib/assert.ts';
import { messageOf } from '../../src/shared/lib/error.ts';
import { LAST_RELEASE } from '../upgrade/release.ts';
import { type Accepted, acceptance } from './accepted.ts';
import { FIGURES, isWorse, type Pair, SEEDS } from './judge.ts';
import type { Finding, Part, Sides } from './part.ts';
import { programs, report, runner } from './programs.ts';
import { loadRelease } from './release.ts';
import { SAMPLE } from './sample.ts';
import { CHOICES, drawScenario, PLAIN, type Scenario } from './scenario.ts';
import { scripts } from './scripts.ts';
import { WORKLOADS, type WorkloadName } from './workloads.ts';

const USAGE = `npm run compare -- [FLAGS]

  --earlier RELEASE  a commit or the directory of a checkout; the last release by default
  --later RELEASE    the same; this checkout by default
  --scenarios N      how many to draw; ${SAMPLE.length} by default
  --seed N           the seed of the first one; 1 by default
  --sample           takes the programs from the fixed sample, whose seeds are 1 to ${SAMPLE.length};
                     the default without --scenarios, --seed and --workload
  --part NAME        only programs, or only scripts
  --workload NAME    only programs of this workload
  --no-shrink        prints the findings as they were drawn
  --verbose          prints each seed with its CPU time and its findings
  --scenario JSON    runs one program, as a finding prints it, and shows all of its figures

The workloads: ${Object.keys(WORKLOADS).join(', ')}`;

function readOptions() {
  const { values } = parseArgs({
    options: {
      earlier: { type: 'string', default: LAST_RELEASE },
      later: { type: 'string', default: 'checkout' },
      scenarios: { type: 'string' },
      seed: { type: 'string' },
      sample: { type: 'boolean' },
      part: { type: 'string' },
      workload: { type: 'string' },
      scenario: { type: 'string' },
      'no-shrink': { type: 'boolean' },
      verbose: { type: 'boolean' },
      help: { type: 'boolean' },
    },
  });
  const isSample = values.sample ?? !(values.scenarios ?? values.seed ?? values.workload);
  const seed = Number(values.seed ?? 1);
  const scenarios = Number(values.scenarios ?? SAMPLE.length - (isSample ? seed - 1 : 0));
  if (!Number.isInteger(seed)) throw new Error('--seed must be a whole number');
  if (!Number.isInteger(scenarios) || scenarios < 1) throw new Error('--scenarios is at least 1');
  const workload = values.workload === undefined ? undefined : workloadOf(values.workload);
  if (isSample && (workload || seed < 1 || seed + scenarios - 1 > SAMPLE.length)) {
    throw new Error(`--sample has the seeds 1 to ${SAMPLE.length}, and takes no --workload`);
  }
  const programOf = (seed: number) =>
    isSample ? must(SAMPLE[seed - 1], 'a scenario') : drawScenario(seed, workload);
  const PARTS: readonly Part[] = [programs(programOf), scripts];
  const only = values.part ?? (workload && 'programs');
  const parts = PARTS.filter(({ name }) => name === (only ?? name));
  if (parts.length === 0) throw new Error(`there is no part ${only}`);
  const scenario = values.scenario === undefined ? null : scenarioOf(values.scenario);
  return { ...values, seed, scenarios, parts, scenario };
}
type Options = ReturnType<typeof readOptions>;

function workloadOf(name: string): WorkloadName {
  if (!Object.hasOwn(WORKLOADS, name)) throw new Error(`there is no workload ${name}`);
  return name as WorkloadName;
}

function scenarioOf(text: string): Scenario {
  const { seed = 1, workload, ...conditions } = JSON.parse(text);
  const unknown = Object.keys(conditions).find((name) => !Object.hasOwn(PLAIN, name));
  if (unknown) throw new Error(`${unknown} is none of ${Object.keys(PLAIN).join(', ')}`);
  for (const [name, choices] of Object.entries<readonly unknown[]>(CHOICES)) {
    const isKnown = !(name in conditions) || choices.includes(conditions[name]);
    if (!isKnown) throw new Error(`${name} must be one of ${choices.join(', ')}`);
  }
  return { seed, workload: workloadOf(workload), ...PLAIN, ...conditions };
}

/** @returns whether no figure is worse, accepted or not */
async function showScenario(scenario: Scenario, sides: Sides): Promise<boolean> {
  const pairs: Pair[] = [];
  while (pairs.length < SEEDS) pairs.push(await runner(scenario, sides)(pairs.length + 1));
  const worse = FIGURES.filter((figure) => isWorse(figure, pairs));
  console.log(`${report(scenario, sides, pairs)}\nworse: ${worse.join(', ') || 'nothing'}`);
  return worse.length === 0;
}

/** @returns whether it has found only accepted differences */
async function comparePart(part: Part, sides: Sides, options: Options): Promise<boolean> {
  const rowOf = (finding: Finding) => acceptance(part.name, sides.earlier.name, finding);
  const count = Math.ceil(part.share * options.scenarios);
  const open = new Map<string, { smallest: Finding; seeds: number[] }>();
  const accepted = new Map<Accepted, Set<number>>();
  for (let seed = options.seed; seed < options.seed + count; seed++) {
    const before = process.cpuUsage();
    const findings = await part.compare(seed, sides).catch((cause) => {
      throw new Error(`${part.name} cannot run seed ${seed}`, { cause });
    });
    if (options.verbose) {
      const ms = Math.round(process.cpuUsage(before).user / 1_000);
      console.log(`seed ${seed}: ${ms} ms of CPU`, ...findings.map(({ figure }) => `, ${figure}`));
      if (findings[0]) console.log(findings[0].text);
    }
    for (const finding of findings) {
      const row = rowOf(finding);
      if (row) {
        accepted.set(row, (accepted.get(row) ?? new Set<number>()).add(seed));
        continue;
      }
      const title = `${finding.subject}: ${finding.figure}`;
      const { smallest = finding, seeds = [] } = open.get(title) ?? {};
      const smaller = finding.size < smallest.size ? finding : smallest;
      open.set(title, { smallest: smaller, seeds: [...seeds, seed] });
    }
  }
  for (const [title, { smallest, seeds }] of open) {
    const shrunk = options['no-shrink'] ? null : await smallest.shrink?.((each) => !rowOf(each));
    console.log(
      `\nWORSE ${title}, with the seeds ${seeds.join(' ')}\n${(shrunk ?? smallest).text}`,
    );
  }
  for (const [{ reason }, seeds] of accepted) {
    console.log(`\naccepted, with the seeds ${[...seeds].join(' ')}: ${reason}`);
  }
  const failed = new Set([...open.values()].flatMap(({ seeds }) => seeds)).size;
  const names = `${sides.later.name} than with ${sides.earlier.name}`;
  console.log(`\n${failed} of ${count} ${part.name} fare worse with ${names}`);
  return failed === 0;
}

/** `npm run compare`: see docs/internals/development.md. @returns the exit code */
async function main(): Promise<number> {
  let options: Options;
  let sides: Sides;
  try {
    options = readOptions();
    if (options.help) return console.log(USAGE) ?? 0;
    sides = {
      earlier: await loadRelease(options.earlier),
      later: await loadRelease(options.later),
    };
  } catch (error) {
    console.error(`${messageOf(error)}\n\n${USAGE}`);
    return 2;
  }
  if (options.scenario) return (await showScenario(options.scenario, sides)) ? 0 : 1;
  let exitCode = 0;
  for (const part of options.parts) if (!(await comparePart(part, sides, options))) exitCode = 1;
  return exitCode;
}

process.exitCode = await main();
