import { setTimeout as sleep } from 'node:timers/promises';
import { within } from '../../src/shared/lib/timers.ts';
import { Violation } from '../sim/violation.ts';
import { CallError } from './doors/door.ts';

/**
 * What the test adds to every time that the manual promises. A stall lasts for ever, so the test
 * can afford to wait for a machine that is busy with other runs.
 */
export const PATIENCE_MS = 40_000;

const POLL_MS_MAX = 150;

/** Waits for something that has no time limit of its own. @throws Violation */
export async function ends<T>(what: string, work: Promise<T>, promisedMs = 0): Promise<T> {
  const limitMs = promisedMs + PATIENCE_MS;
  const ended = await within(
    limitMs,
    work.then((result) => ({ result })),
  );
  if (ended !== 'late') return ended.result;
  throw new Violation('V2', `after ${Math.round(limitMs / 1_000)} s, ${what} has not ended`);
}

/**
 * Waits until the check passes. A failed call counts as not yet.
 * @param check returns what is still wrong, or null
 * @throws Violation of this invariant
 */
export async function eventually(
  invariant: string,
  check: () => string | null | Promise<string | null>,
  promisedMs = 0,
): Promise<void> {
  const limitMs = promisedMs + PATIENCE_MS;
  const endMs = performance.now() + limitMs;
  for (let pauseMs = 5; ; pauseMs = Math.min(2 * pauseMs, POLL_MS_MAX)) {
    const problem = await problemOf(check);
    if (problem === null) return;
    if (performance.now() >= endMs)
      throw new Violation(invariant, `after ${Math.round(limitMs / 1_000)} s, ${problem}`);
    await sleep(pauseMs);
  }
}

/** Repeats a call until it succeeds. @throws Violation */
export async function insist<T>(what: string, call: () => Promise<T>): Promise<T> {
  const results: T[] = [];
  await eventually('V5', async () => {
    const problem = await problemOf(async () => {
      results.push(await call());
      return null;
    });
    return problem && `${what} fails: ${problem}`;
  });
  return results[0] as T;
}

/** Null if the call fails, as calls may under faults. */
export function attempt<T>(call: Promise<T>): Promise<T | null> {
  return call.catch((error) => (error instanceof CallError ? null : Promise.reject(error)));
}

async function problemOf(check: () => string | null | Promise<string | null>) {
  try {
    return await check();
  } catch (error) {
    if (error instanceof CallError) return `code ${error.code}, ${error.message}`;
    throw error;
  }
}
