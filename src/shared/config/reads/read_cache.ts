const MiB = 1024 * 1024;

/** The isolate's cache of bounded and leased reads: gateway/members/read_cache.ts. */
export const readCacheLimits = {
  /** Of one gateway. It shares the 128 MB of its isolate with the app, and perhaps with members. */
  readCacheBytesMax: 4 * MiB,
  /** The largest view has 1 MiB, which grows by a third in base64. */
  readCacheEntryBytesMax: 1.5 * MiB,
  /** What an entry takes besides its key and its response. */
  readCacheEntryOverheadBytes: 400,
  /**
   * How long one refresh keeps other requests from starting theirs. The mark must expire, because
   * the platform may drop a refresh without notice. A call around the world takes half a second.
   */
  refreshMarkMs: 2_000,
  /** How long a read that accepts a stale response waits for a fresh one. */
  stalePatienceMs: 1_000,
} as const;
