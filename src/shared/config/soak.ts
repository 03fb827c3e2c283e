/** The load of `doctor --soak`. A default run must take under a fifth of a Free plan's day. */
export const soakLimits = {
  /** Time for two or three deploys. */
  duration: '5m',
  /** Of each kind: writers, readers, and contenders for the lock. Two are enough for a race. */
  clients: 2,
  /** The mean pause between a client's calls. */
  pauseMs: 400,
  /** Longer than any pause, so that the other contender waits. */
  holdMs: 1_000,
  /** A lock with this TTL survives an election, and a lost release blocks it only briefly. */
  lockSeconds: 10,
  /** The time between readings of the meter, and so the usage that a restart can hide. */
  meterMs: 5_000,
  /** How long the end waits for the cluster, and for the watch: twice the longest stall. */
  recoveryMs: 60_000,
} as const;
