/** Long work runs in slices, each in an event of its own: see state/store/budget.ts. */
export const sliceLimits = {
  /** Each of these three takes up to 40 ms. A slice ends when their shares add up to one. */
  sliceRows: 8_192,
  sliceBytes: 4 * 1024 * 1024,
  sliceObjects: 65_536,
  /**
   * The shortest pause between two slices of any long work. If the platform holds SQLite's clock
   * too, its own clock still advances by most of the time that a slice takes.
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
