import { randomInt } from 'node:crypto';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { intIn } from '../../src/node/common/flag_values.ts';
import { type Command, CommandError, CommandLine, helpText } from '../../src/shared/lib/command.ts';
import { seededPrng } from '../../src/shared/lib/prng.ts';
import { describePlan, FIXED_SEEDS, planOf, withHeldClock } from './plan.ts';
import { run } from './run.ts';

const PORTS_OF_A_RUN = 20;

const COMMAND: Command = {
  name: 'npm run test:system --',
  about: 'Runs the whole product as real processes under faults, and checks what clients see.',
  usage: '[flags]',
  flags: [
    [
      'Flags',
      [
        { flag: 'seeds', value: '<n,…>', meaning: 'These seeds', fallback: FIXED_SEEDS.join() },
        {
          flag: 'minutes',
          value: '<n>',
          meaning: 'Begin runs of fresh seeds for this long instead',
        },
        {
          flag: 'increments',
          value: '<n>',
          meaning: 'Count to this under faults, instead of the events',
        },
        { flag: 'parallel', value: '<n>', meaning: 'Runs at the same time', fallback: '3' },
        { flag: 'port', value: '<n>', meaning: 'The first port', fallback: '2500' },
        { flag: 'checkout', value: '<directory>', meaning: 'Test the product of another checkout' },
        { flag: 'held-clock', meaning: 'Run only the deployed shape, on the older workerd' },
        { flag: 'verbose', meaning: 'Print the events, and the logs of the members' },
      ],
    ],
  ],
  examples: ['npm run test:system -- --minutes 60', 'npm run test:system -- --seeds 7 --verbose'],
};

function* freshSeeds(minutes: number): Generator<number> {
  const endMs = performance.now() + minutes * 60_000;
  while (performance.now() < endMs) yield randomInt(2 ** 31);
}

/** @returns the exit code */
async function main(line: CommandLine): Promise<number> {
  const given = line.value('seeds', (text) =>
    text.split(',').map((each) => intIn(each, 0, 2 ** 31)),
  );
  const minutes = line.optional('minutes', (text) => intIn(text, 1, 100_000));
  const increments = line.optional('increments', (text) => intIn(text, 1, 1_000_000));
  const parallel = line.value('parallel', (text) => intIn(text, 1, 12));
  const firstPort = line.value('port', (text) => intIn(text, 1_024, 30_000));
  const checkout =
    line.optional('checkout', (text) => resolve(text)) ??
    fileURLToPath(new URL('../..', import.meta.url));
  const print = line.isOn('verbose') ? console.log : null;
  const holdsClock = line.isOn('held-clock');
  line.check();
  const seeds = minutes === null ? given.values() : freshSeeds(minutes);
  let [passed, failed] = [0, 0];
  const runSeeds = async (port: number): Promise<void> => {
    for (const seed of seeds) {
      const prng = seededPrng(seed);
      const chosen = planOf(seed, prng);
      const plan = holdsClock ? withHeldClock(chosen) : chosen;
      if (plan === null) continue;
      const beganMs = performance.now();
      const { failure, summary } = await run({ plan, prng, checkout, port, increments, print });
      const seconds = Math.round((performance.now() - beganMs) / 1_000);
      console.log(`seed ${seed}: ${describePlan(plan)}\n  ${seconds} s, ${summary}`);
      if (failure !== null) console.log(`  FAILED ${failure}`);
      if (failure === null) passed++;
      else failed++;
    }
  };
  await Promise.all(
    Array.from({ length: parallel }, (_, i) => runSeeds(firstPort + i * PORTS_OF_A_RUN)),
  );
  console.log(`seeds: ${passed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

// The handler of `exit` ends the programs of the runs.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));
try {
  const line = new CommandLine(COMMAND, process.argv.slice(2));
  if (line.help) console.log(helpText(COMMAND));
  process.exit(line.help ? 0 : await main(line));
} catch (error) {
  if (!(error instanceof CommandError)) throw error;
  console.error(error.message);
  process.exit(2);
}
