/** When a door takes a member for silent, and how often it may then ask a second one. */
export const silenceLimits = {
  /**
   * A gateway probes a member after twice the usual time of a call, but not before this. Most
   * stalls in production last for about ten times as long.
   */
  gatewayProbeMs: 60,
  /** Other doors may have a gateway behind them, or a network with pauses of its own. */
  remoteProbeMs: 500,
  /** A cold call starts one member and then its peers, and a start has taken 700 ms. */
  coldProbeMs: 1_500,
  /** A round trip to the other side of the earth. A new door may be so far from its member. */
  distanceMsMax: 300,
  /** The platform evicts an object after ten idle seconds. */
  warmMs: 9_000,
  /** The pause between the probes for a long call. A waiter at a lock gets heartbeats sooner. */
  laterProbeMs: 2_500,
  /** Each probe of a gateway is a subrequest, and a stream may send its head only after hours. */
  gatewayProbesMax: 16,
  /** The platform queues a request's further calls. */
  requestConnections: 6,
  /** A stalled member keeps these, which leaves one for the others. A probe takes one of them. */
  memberConnections: 5,
  /**
   * Where calls have taken them all, so long a wait counts as an unanswered probe. An election
   * takes longer, and the verdict comes before `laterProbeMs` lets further calls leave.
   */
  unprobedMs: 900,
  /**
   * A call waits so long for one of these while its member responds. Many requests may share a
   * client with the context of the first, and must not be limited to five calls at a time.
   */
  connectionWaitMs: 500,
  /** In a request that is short of them, a call waits so long for others to share the last one. */
  shareMs: 15,
  /** Where one request may not wake another, a call looks so often for a free connection. */
  pollMs: 5,
  /** The requests behind service bindings whose calls a gateway counts: those that called last. */
  boundRequestsMax: 1_024,
  /** The platform resets an object whose storage has stalled for so long. */
  stallMsMax: 30_000,
  /** A member that responds without a leader is avoided for a few elections. */
  leaderlessMs: 5_000,
  /** The second attempts that each call earns. One that wins costs nothing. */
  hedgeShare: 0.1,
  /** What a new door may spend, and what a busy one may save: about one batch of calls. */
  hedgesAtStart: 4,
  hedgesMax: 64,
} as const;
