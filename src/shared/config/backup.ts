/** Backups of a deployment to an R2 bucket. Part of config.ts. */
export const backupLimits = {
  /**
   * One part of an upload: the smallest that R2 accepts, because an isolate has 128 MB. R2 accepts
   * 10,000 parts, far more than the largest database needs.
   */
  backupPartBytes: 5 * 1024 * 1024,
  /**
   * Bytes of a backup that a member takes in one step of a restore, because its CPU time for an
   * event is limited.
   */
  restoreStepBytes: 1024 * 1024,
  /**
   * How long a member that is stopped for a restore waits for the next part of the backup, before
   * it continues with its data. A part for each of seven members takes two minutes at 2 Mbit/s.
   */
  restoreIdleMs: 5 * 60_000,
  /**
   * How long the gateway waits for the status of a member, so that one that hangs does not hide the
   * others from the operator.
   */
  restoreStatusMs: 10_000,
  /**
   * How long a command waits for the next bytes of a snapshot. A member first waits for a leader
   * and applies its log, and a backup job must not hang.
   */
  snapshotSilenceMs: 45_000,
  /**
   * Named clusters that are created together spread their first backups over this time, because
   * many share an isolate. A cluster that falls asleep before saves it at its next shared wake.
   */
  firstBackupSpreadMs: 8_000,
  /**
   * A cluster whose revision has grown by this factor since its last backup does not wait for the
   * interval: that backup may have only the start of a first import. This adds a few in its life.
   */
  backupGrowthFactor: 10,
  /** It waits this long instead, so that one import does not cause all of them. */
  backupGrowthMs: 10 * 60_000,
  /**
   * The named clusters that one step of a sweep looks up in the bucket, and those of them that it
   * wakes for their first backup: they share isolates, and stay in memory for ten seconds.
   */
  sweepPageMax: 50,
  sweepWakesMax: 8,
  /** The pause between two steps. */
  sweepStepMs: 2_000,
  /** A sweep begins again if a cluster has not responded, but not for ever. */
  sweepRoundsMax: 4,
  /** How long an object waits for the record of its deployment, and the record for a member. */
  recordReplyMs: 10_000,
  /** After this time an object does without such a reply, if it knows of a member with data. */
  recordPatienceMs: 1_000,
  /** Of the reason for a failed backup, which a member keeps in a row and shows in its metrics. */
  backupReasonCharsMax: 300,
  /** The named clusters without a backup that `doctor` wakes, to leave out the empty ones. */
  unsavedProbesMax: 20,
  /** The clusters that a command restores at once. Each holds a part, and they share isolates. */
  restoredAtOnceMax: 8,
  /**
   * The delay before a failed backup is repeated, unless the interval is shorter. It doubles with
   * each failure, because each attempt reads the whole state and may be what resets the member.
   */
  backupRetryMs: 10 * 60_000,
  /** Leaves the member time to restart and to serve, even with the shortest interval. */
  backupRetryMsMin: 15_000,
  /** A bucket that works again gets its backup on the same day. */
  backupRetryMsMax: 4 * 3_600_000,
  /** The first pause before a request to R2 is repeated: R2 takes one write of a key a second. */
  bucketRetryMs: 1_000,
  /** The pauses double, and the backup holds its snapshot of the state meanwhile. */
  bucketRetriesMax: 3,
  /** A backup is overdue this long after it was due: it may wait for a wake, and take minutes. */
  backupGraceMs: 30 * 60_000,
} as const;

export const backupDefaults = {
  /** How long after a backup the next one is due, if anything has changed. */
  backupIntervalMs: 24 * 3_600_000,
  /** How long a backup is kept after the next one. */
  backupRetentionMs: 30 * 24 * 3_600_000,
} as const;
