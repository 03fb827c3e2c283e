/** Limits that keep a restarted member from serving an earlier state. */
export const restartLimits = {
  /** The idle time after which the commit index is written to a row: at most one row a second. */
  commitRecordMs: 1_000,
  /**
   * Election timeouts that clients wait for a leader: enough for an election after a restart. They
   * wait as long for a new member to reach its peers.
   */
  leaderWaitElections: 3,
  /** Requests held during that time, and their characters: the same limits as for writes. */
  heldRequestsMax: 5_000,
  heldCharsMax: 32 * 1024 * 1024,
} as const;
