/** Long work runs in slices, each in an event of its own: see state/store/budget.ts. */
export const sliceLimits = {
  /** Each of these three takes up to 40 ms. A slice ends when their shares add up to one. */
  sliceRows: 8_192,
  sliceBytes: 4 * 1024 * 1024,
  sliceObjects: 65_536,
  /** One slice of entries with the flushes between them, which may cost far more than they do. */
  catchUpSlicesMax: 4,
  /**
   * The shortest pause between two slices of any long work. If the platform holds SQLite's clock
   * too, the member's clock advances only by this pause, however long a slice takes. Its timers
   * then run late, and a waiting read ends only when its door reports that the caller has left.
   */
  slicePauseMsMin: 3,
  /**
   * The most that such a pause adds for a held clock. After a longer stall the clock catches up in
   * several pauses, and two clocks that disagree cannot stop the work.
   */
  sliceLagMsMax: 250,
  /**
   * The platform renews an object's 30 s of CPU time at each incoming request, but not at a timer.
   * After so many slices the member rings its alarm, which counts as a request.
   */
  slicesPerAlarm: 128,
  /** After an entry has taken this long, the timeouts of requests and leases wait for its end. */
  stallGraceMs: 500,
  /** A follower that is ahead in a long entry waits this long for its leader: a far round trip. */
  followerHoldMs: 500,
  /** The changes that the operator's snapshot keeps in memory (object/recovery/log_replay.ts). */
  scratchBytesMax: 16 * 1024 * 1024,
  /**
   * A compaction finds this many versions before it removes them, or more if the member has the
   * memory. The more it has found, the more of them share the rewrite of a row.
   */
  compactionBatchVersionsMin: 8_192,
  /** The rows that a compaction deletes before it looks at its budget again. */
  compactionRowsPerStep: 16,
  /** The pause between two slices, as in etcd, in which this member and others process commands. */
  compactionPauseMs: 10,
} as const;

/** What a member does with more work than it can serve: see api/waiting/line.ts. */
export const overloadLimits = {
  /** How late a call that waits for memory or read leases may end, after its deadline. */
  lineReviewMs: 100,
  /** The timeout that a line assumes for a call without one: that of common proxies. */
  assumedTimeoutMs: 30_000,
  /** A longer timeout gains no rank. It is the default of our client. */
  rankedTimeoutMsMax: 10_000,
  /** Hashes that wait at a member. Each takes up to 80 ms; a refused one would come again. */
  passwordHashesWaitingMax: 1_024,
  /** The pause between slices while reads wait. Another call needs several events in it. */
  backlogRestMs: 3,
  /** What a read may do at once behind any backlog, in slices: a page of some 200 keys. */
  shortReadSlices: 1 / 32,
  /** The work that waiting reads may have done together, in slices. Its results take memory. */
  begunReadsSlicesMax: 2,
  /** Keepalives and releases have so many places beyond a full queue. */
  urgentPlaces: 1_024,
  urgentPlaceBytes: 256,
  /** After a deploy so many watchers return at once, and the others at 625 a second. */
  promptSessionsMax: 256,
  sessionReturnMs: 1.6,
  /** A shorter queue at a lock costs little, and its pace predicts nothing. */
  crowdWaitersMin: 256,
  /** A range with fewer keys is sorted each time: see state/mvcc/creation_order.ts. */
  creationOrderKeysMin: 32,
  /** A read with a higher limit is faster by a scan than key by key. */
  creationOrderLimitMax: 128,
  /** Each new key is compared with every kept range. All waiters of a member fit. */
  creationOrdersMax: 128,
  /** The deletions that an order remembers, for reads that have waited for some turns. */
  creationOrderDeletionsMax: 256,
  /** The keys that may come or go during the scan of an order: each is read again, in one slice. */
  creationOrderCatchUpMax: 512,
} as const;
