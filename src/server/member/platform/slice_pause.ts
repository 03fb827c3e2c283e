import { limits } from '../../../shared/config.ts';

/**
 * How long the timer between two slices of long work must be.
 *
 * Inside a timer, the platform's clock shows the time at which that timer was due, and the next
 * timer counts from there. A chain of short timers therefore stays ahead of all others, however
 * long its slices take, and the heartbeats stop. This timer ends after all that are due by now.
 *
 * @param lagMs how far the platform's clock is behind SQLite's, which no timer holds
 * @param restMs the time that remains for other work; by default the member polls its sockets once
 */
export function slicePauseMs(lagMs: number, restMs = 1): number {
  const heldMs = Math.min(Math.max(lagMs, 0), limits.sliceLagMsMax);
  return Math.max(heldMs + restMs, limits.slicePauseMsMin);
}
