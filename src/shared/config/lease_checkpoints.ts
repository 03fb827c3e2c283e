const MINUTE_MS = 60_000;

/**
 * Times of lease checkpoints: see member/lease/lease_checkpoints.ts. Together they let a lease end
 * within ten minutes after its TTL.
 */
export const leaseCheckpointLimits = {
  /** By how much the wall clocks of two leaders may differ without ending a lease early. */
  leaseClockSkewMs: MINUTE_MS,
  /** A longer lease always has a checkpoint, because one more TTL would make it too late. */
  longLeaseMs: 7 * MINUTE_MS,
  /** How far that checkpoint is beyond the deadline, so that most keepalives need no new one. */
  leaseCheckpointSlackMs: 8 * MINUTE_MS,
  /** A lease up to this TTL may get it twice more, so a single election leaves it alone. */
  shortLeaseMs: 3 * MINUTE_MS,
  /** Elections within this time after the first one belong to one series. */
  electionSeriesMs: 10 * MINUTE_MS,
  /** What every lease has left after the first election of a series, which may end an outage. */
  leaseGraceMs: 30_000,
} as const;
