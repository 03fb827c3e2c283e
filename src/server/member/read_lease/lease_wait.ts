import { READ_LEASE_WAIT_MS_MAX } from '../../../shared/config/reads/read_lease.ts';
import type { MemberEnvironment } from '../environment.ts';

export interface WaitClock extends Pick<MemberEnvironment, 'databaseClockMs'> {
  setTimer(callback: () => void, ms: number): void;
}

/**
 * Calls back when at least that time has passed since the call. Read leases rely on this.
 *
 * A timer alone cannot promise it: after a stall the platform's clock is held in the past, and a
 * timer that begins there ends early. No reading of that clock is trusted inside a timer, and a
 * member may have no other events. So SQLite's clock, which no timer holds, must agree. It is first
 * read in a later event, because one reading serves a whole event.
 */
export function waitAtLeast(clock: WaitClock, ms: number, done: () => void): void {
  const check = (startMs: number) => {
    const nowMs = clock.databaseClockMs();
    if (nowMs - startMs >= ms) return done();
    // A clock that was set back must not prolong the wait by the whole step.
    wait(Math.min(startMs, nowMs), nowMs);
  };
  const wait = (startMs: number, nowMs = startMs) =>
    clock.setTimer(() => check(startMs), startMs + ms - nowMs);
  clock.setTimer(() => wait(clock.databaseClockMs()), 0);
}

/**
 * Waits before a stopped member drops its keys without the log: in a restore or a deletion.
 *
 * Each read lease comes from a leader that was still running when the lease began, and that has
 * the prefixes in its rows. So the lease has ended when that member has waited.
 */
export function outlastReadLeases(clock: WaitClock): Promise<void> {
  return new Promise((resolve) => waitAtLeast(clock, READ_LEASE_WAIT_MS_MAX, resolve));
}
