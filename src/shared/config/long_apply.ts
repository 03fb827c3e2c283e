/** How long members expect each other to be busy with large deletions: see raft/long_apply.ts. */
export const longApplyLimits = {
  /** Fewer keys take a small part of an election timeout. */
  keysMin: 1_000,
  /**
   * Ten times what a key takes: members may be slow or share a thread. If a leader fails while it
   * deletes 100,000 keys, the election begins 20 seconds later.
   */
  keyMs: 0.2,
  /** Where the clock shows what an apply took, peers get at least this multiple of it. */
  peersSlower: 3,
} as const;
