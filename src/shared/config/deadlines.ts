/**
 * Limits of keys with a deadline. The results of commands depend on the first five, so a change of
 * one needs a feature level.
 */
export const deadlineLimits = {
  /** SQLite keeps about 1,000 bytes of a row in its page, and gives the rest a page of its own. */
  deadlineRowBytes: 900,
  /** One command deletes this many overdue keys, which blocks a member for about 5 ms. */
  expiriesPerCommand: 256,
  /** While more keys than that are overdue, a request searches this much of its ranges for them. */
  overdueSearchKeysMax: 1_024,
  overdueSearchBytesMax: 4 * 1024 * 1024,
  /** A lease id has 42 bits for the deadline, until the year 2109. A later one gets a lease. */
  deadlineMsMax: 2 ** 42 - 2 ** 20,
  /** September 2001. A smaller number is a time in seconds, and its key would vanish at once. */
  deadlineMsMin: 1e12,
  /**
   * How often the leader deletes the overdue keys that no client needs. A wake is billed for about
   * seven seconds, so a cluster sleeps for 99.4 % of the time. A multiple of `sharedWakeMs`.
   */
  sweepMs: 20 * 60_000,
  /**
   * A sweep deletes this many keys in a command, and a member flushes after so many expiries. Other
   * requests wait for both, three times over if the members share an isolate. The only member of a
   * cluster fills its commands, because each costs as much as a hundred keys.
   */
  expiriesPerSlice: 64,
  unflushedExpiriesMax: 1_024,
  /** A member that falls asleep reads this many deadlines to find the first watched one. */
  watchedSearchKeysMax: 10_000,
} as const;
