/** Limits of watches and their events. */
export const watchLimits = {
  /**
   * A stream may buffer this much of new events while most of the member's buffers are free: a
   * hundred of 5 kB with their previous values.
   */
  watchBurstBytes: 1_048_576,
  /** Past revisions in one response, as in etcd. */
  watchReplayRevisionsMax: 1_000,
  /** Bytes of history read for one response to watchers that catch up. */
  watchReplayBytesMax: 512 * 1024,
  /**
   * A revision with more bytes of events is read and sent in pieces of this size, or of one event.
   * A piece of 4,096 small events takes about ten milliseconds.
   */
  watchPieceBytes: 512 * 1024,
  /** What a smaller piece counts in one slice, because it reads a whole row of history. */
  watchPieceBytesMin: 32 * 1024,
  /** What an event counts in addition to its keys and values. */
  watchEventBytes: 128,
  /**
   * The previous values that a command keeps for the watchers of its keys. The member reads further
   * ones when it sends their events, so that the commands of a turn do not fill the memory.
   */
  watchPreviousBytesMax: 16 * 1024,
  /**
   * How long the rows of a compaction stay for a large revision that is being sent. A physical
   * compaction waits for their removal, and must still respond within its seven seconds.
   */
  watchCompactionDelayMs: 5_000,
  /**
   * Pieces wait while the streams of a member fill this share of their buffers, so that many
   * readers take turns. If none of them reads for this time, the one with the most is disconnected.
   */
  watchCrowdedShare: 0.75,
  watchCrowdedMs: 5_000,
  /** The latest changes that a starting member notes for hibernated watches: some hundred keys. */
  watchEarlyBytesMax: 64 * 1024,
  /** Events collected in one slice for all watchers that catch up together: a few milliseconds. */
  watchReplayEventsMax: 16_384,
  /**
   * Checks for due progress notices in each notice interval: one per tenth of the jitter, which
   * spreads the notices.
   */
  watchProgressTicks: 100,
  /** Watches on one stream. */
  watchesPerStreamMax: 4_096,
  /** Watches at one member and the bytes of their keys: about 500 bytes each plus the keys. */
  watchersMax: 32_768,
  watcherKeyBytesMax: 16 * 1024 * 1024,
} as const;
