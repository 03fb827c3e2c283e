/** Limits of leases that a WebSocket holds: see member/lease/held_leases.ts. */
export const presenceLimits = {
  /** The shortest silence that ends a lease. A client pings four times in it, by coarse timers. */
  heldSilenceSecondsMin: 4,
  /** The longest one: a day. */
  heldSilenceSecondsMax: 86_400,
  /**
   * The lease's own TTL, in silences. It ends a lease whose member is gone. Each renewal wakes the
   * cluster, and costs as much as ten checks of the sockets.
   */
  heldTtlSilences: 5,
  /** The member renews a lease after this many silences, which leaves one for a late alarm. */
  heldRenewalSilences: 4,
  /** How long a lease outlasts its token or a restart, so that the client can move its keys. */
  heldGraceMs: 5_000,
  /** The held leases of one member, two for each session. They share a row, at 40 bytes each. */
  heldLeasesMax: 8_192,
} as const;
