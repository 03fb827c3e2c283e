import type { Sql } from '../../storage/sql.ts';

/**
 * The wall clock as SQLite reads it from the operating system. `Date.now()` does not pass the first
 * pending timer on the platform: after a stall it shows a time of the past, and then catches up in
 * small steps as the overdue timers run. A TTL that began at such a time would be too short.
 *
 * One reading serves all calls until the code yields, such as a batch of keepalives.
 */
export function databaseClock(sql: Pick<Sql, 'row'>): () => number {
  let readMs: number | null = null;
  const forget = () => {
    readMs = null;
  };
  return () => {
    if (readMs !== null) return readMs;
    readMs = Math.round(Number(sql.row("SELECT unixepoch('subsec')")?.[0]) * 1000);
    queueMicrotask(forget);
    return readMs;
  };
}
