import { type Command, CommandLine, helpText, Wanted } from '../../src/shared/lib/command.ts';
import { nearest } from '../../src/shared/lib/flags.ts';
import { MUTANTS } from '../mutants/index.ts';
import { PROFILES, type Profile } from './plan.ts';

/** The options of the simulator. */
export interface SimulatorOptions {
  readonly seed: number;
  readonly seeds: number;
  /** Null: the seed decides. */
  readonly size: number | null;
  readonly profile: Profile | null;
  readonly bug: string | null;
  readonly verbose: boolean;
  readonly coverage: boolean;
}

const mutants = MUTANTS.map(({ name }) => name);

const COMMAND: Command = {
  name: 'npm run sim --',
  about: 'Runs simulated clusters under faults, until a seed breaks an invariant.',
  usage: '[flags]',
  flags: [
    [
      'Flags',
      [
        { flag: 'seed', value: '<n>', meaning: 'The first seed', fallback: '1' },
        { flag: 'seeds', value: '<n>', meaning: 'How many seeds', fallback: '1' },
        {
          flag: 'size',
          value: '<members>',
          meaning: 'Number of members (default: the seed decides)',
        },
        {
          flag: 'profile',
          value: '<name>',
          meaning: `One of ${PROFILES.join(', ')} (default: the seed decides)`,
        },
        {
          flag: 'bug',
          value: '<name>',
          meaning: 'Run with a historic bug, one of those in test/mutants',
        },
        { flag: 'verbose', meaning: 'Print every event' },
        { flag: 'coverage', meaning: 'Print how often each event and fault occurred' },
      ],
    ],
  ],
  examples: ['npm run sim -- --seeds 20 --seed 1', 'npm run sim -- --seed 7 --verbose'],
};

/** @returns null after `--help`, whose text has been printed. @throws CommandError */
export function readSimulatorOptions(argv: readonly string[]): SimulatorOptions | null {
  const line = new CommandLine(COMMAND, argv);
  if (line.help) {
    console.log(helpText(COMMAND));
    return null;
  }
  const options = {
    seed: line.value('seed', wholeNumber(0)),
    seeds: line.value('seeds', wholeNumber(1)),
    size: line.optional('size', wholeNumber(1)),
    profile: line.optional('profile', (text) => known(text, PROFILES)),
    bug: line.optional('bug', (text) => known(text, mutants)),
    verbose: line.isOn('verbose'),
    coverage: line.isOn('coverage'),
  };
  line.check();
  return options;
}

function wholeNumber(least: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (/^\d+$/.test(text) && value >= least && Number.isSafeInteger(value)) return value;
    throw new Wanted(`a whole number from ${least} on`);
  };
}

function known<T extends string>(text: string, names: readonly T[]): T {
  const found = names.find((name) => name === text);
  if (found !== undefined) return found;
  throw new Wanted(nearest(text, names) ?? `one of ${names.join(', ')}`);
}
