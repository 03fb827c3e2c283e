/** A reading of a remote clock, which was taken between two times of the local one. */
export interface Reading {
  readonly sentMs: number;
  readonly receivedMs: number;
  readonly clockMs: number;
}

/** What a clock has lost and gained at least, between two readings of one window. */
export interface ClockError {
  readonly lostMs: number;
  readonly gainedMs: number;
}

/** Counts only what no delay of a request or a response can explain. */
export function clockError(readings: readonly Reading[], windowMs: number): ClockError {
  let lostMs = 0;
  let gainedMs = 0;
  for (const [i, first] of readings.entries()) {
    for (const later of readings.slice(i + 1)) {
      const shortestMs = later.sentMs - first.receivedMs;
      if (shortestMs > windowMs) break;
      const countedMs = later.clockMs - first.clockMs;
      lostMs = Math.max(lostMs, shortestMs - countedMs);
      gainedMs = Math.max(gainedMs, countedMs - (later.receivedMs - first.sentMs));
    }
  }
  return { lostMs, gainedMs };
}
