import { must } from '../src/shared/lib/assert.ts';
import { cpuGrowth, readCpuSeconds } from './cpu.ts';
import { TURN_MS, WARM_UP_ROUNDS } from './once/once.ts';
import { median } from './summary.ts';
import type { System } from './system.ts';
import { fixed, whole } from './table.ts';

/** Compares the CPU time of two kinds of calls, which take turns at one system. */

/** @returns the medians of both sides, and of their ratios */
export async function takeTurns(
  turns: readonly (() => Promise<number>)[],
  seconds: number,
  signal: AbortSignal,
): Promise<string[]> {
  const count = Math.ceil((1_000 * seconds) / TURN_MS);
  const rounds: [number, number][] = [];
  for (let round = -WARM_UP_ROUNDS; round < count; round++) {
    signal.throwIfAborted();
    const times: [number, number] = [0, 0];
    for (const side of round % 2 === 0 ? [0, 1] : [1, 0]) {
      times[side] = await must(turns[side], 'there are two sides')();
    }
    if (round >= 0) rounds.push(times);
  }
  const [firstUs, secondUs] = [rounds.map(([us]) => us), rounds.map(([, us]) => us)];
  const ratio = median(rounds.map(([first, second]) => second / first));
  return [whole(median(firstUs)), whole(median(secondUs)), fixed(ratio, 2)];
}

/** The CPU time of all processes of the system for one call. @param repeat makes the calls */
export async function microsecondsOf(
  system: System,
  call: () => Promise<void>,
  repeat: (call: () => Promise<void>) => Promise<unknown>,
): Promise<number> {
  const before = readCpuSeconds(system);
  let calls = 0;
  await repeat(() => call().then(() => void calls++));
  const seconds = [...cpuGrowth(before, readCpuSeconds(system)).values()];
  return (1e6 * seconds.reduce((sum, each) => sum + each, 0)) / calls;
}
