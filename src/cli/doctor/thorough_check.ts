import { readLeaseLimits } from '../../shared/config/reads/read_lease.ts';
import type { Task } from '../task.ts';
import { checkClocks } from './clock_check.ts';
import { checkSlashes } from './edge_check.ts';
import { checkExpiry, checkSleep } from './idle_checks.ts';
import { checkLimits } from './limit_check.ts';
import { checkSilence } from './silence_check.ts';
import { checkLocks, checkWatches, checkWrites, type Trial } from './store_checks.ts';
import type { Checks } from './trial.ts';

/** The writers that keep the members busy while their clocks are read. */
const WRITERS = 8;
const WRITES_MAX = 2_000;

export function thoroughChecks(task: Task, silenceMs: number): Checks {
  return {
    writes: checkWrites,
    slashes: ({ report }) => checkSlashes(task, report),
    limits: ({ report }) => checkLimits(task, report),
    watches: checkWatches,
    locks: checkLocks,
    clocks: (trial) => checkClocksUnderLoad(task, trial),
    leases: checkExpiry,
    sleep: checkSleep,
    // Last, because its stream may keep a member awake.
    silence: (trial) => checkSilence(task, trial, `${trial.prefix}silent`, silenceMs),
  };
}

async function checkClocksUnderLoad(task: Task, { report, keys, signal }: Trial): Promise<void> {
  let writes = 0;
  const write = async (_: unknown, i: number) => {
    while (writes++ < WRITES_MAX && !signal.aborted) await keys.put(`load/${i}`, '');
  };
  const load = Promise.allSettled(Array.from({ length: WRITERS }, write));
  try {
    await checkClocks(task, report, readLeaseLimits.msMax);
  } finally {
    writes = WRITES_MAX;
    await load;
  }
}
