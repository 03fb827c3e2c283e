import { constants } from 'node:os';
import { setImmediate as macrotask } from 'node:timers/promises';
import { CommandError } from '../../src/shared/lib/command.ts';
import { withActive } from '../mutants/index.ts';
import { importWithMutants } from '../mutants/load.ts';
import { Coverage } from './coverage.ts';
import { readSimulatorOptions, type SimulatorOptions } from './options.ts';
import { minutes, Progress } from './progress.ts';
import { reportOf } from './report.ts';
import type { simulate as Simulation } from './simulation.ts';

type Simulate = typeof Simulation;

/**
 * `npm run sim`: runs seeds until one finds a bug, and prints how to replay it. After a signal it
 * stops at the end of the current seed. @returns the exit code
 */
async function main(options: SimulatorOptions): Promise<number> {
  const { seed: first, seeds: count, size, profile, bug } = options;
  const stopping = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => stopping.abort(signal));
  }
  const simulate = await simulatorWith(bug);
  const coverage = new Coverage();
  const print = options.verbose ? (line: string) => console.log(line) : null;
  const startedMs = performance.now();
  const progress = new Progress(count, process.stderr, startedMs);
  let [seeds, events, simulatedMs] = [0, 0, 0];
  while (seeds < count && !stopping.signal.aborted) {
    const report = await simulate({ seed: first + seeds, size, profile, print });
    coverage.merge(report.coverage);
    seeds += 1;
    events += report.events;
    simulatedMs += report.simulatedMs;
    if (report.violation !== null) {
      progress.clear();
      console.error(reportOf(report, bug));
      return 1;
    }
    if (print === null) progress.show(seeds, simulatedMs, performance.now());
    // Node delivers signals between turns of the event loop, and a simulation never yields to it.
    await macrotask();
  }
  progress.clear();
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  if (options.coverage) console.log(coverage.table());
  console.log(
    `${seeds} seeds, ${events} events, ${minutes(simulatedMs)} simulated minutes in ${seconds} s: every invariant held`,
  );
  if (seeds === count) return 0;
  const next = first + seeds;
  console.log(
    `stopped: seeds ${first} to ${next - 1} of ${count} are done; --seed ${next} --seeds ${count - seeds} goes on`,
  );
  return 128 + constants.signals[stopping.signal.reason as NodeJS.Signals];
}

/** The simulator, optionally built from a source with a historic bug in it. */
async function simulatorWith(bug: string | null): Promise<Simulate> {
  const url = new URL('./simulation.ts', import.meta.url);
  if (bug === null) return (await import('./simulation.ts')).simulate;
  const { simulate } = await importWithMutants<{ simulate: Simulate }>(url);
  return (options) => withActive([bug], () => simulate(options));
}

try {
  const options = readSimulatorOptions(process.argv.slice(2));
  process.exitCode = options === null ? 0 : await main(options);
} catch (error) {
  if (!(error instanceof CommandError)) throw error;
  console.error(error.message);
  process.exitCode = 2;
}
