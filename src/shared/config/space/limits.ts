const MiB = 1024 * 1024;

/** The limits of a member's space. space_of.ts has the rules. */
export const spaceLimits = {
  /** How long writes wait for a compaction that makes room. Only a large one takes longer. */
  reclaimWaitMs: 1_000,
  /** From then on, writes may exceed the quota by this share until the compaction ends. */
  reclaimOverdraft: 1 / 16,
  /** Its first pass keeps this share of the revisions, so that writes rarely wait for one. */
  reclaimKeptShare: 3 / 4,
  /** SQLite frees whole pages, so a compaction may free so much more than it removes. */
  reclaimSlackBytes: 16_384,
  /** A refused write raises no alarm while this share of the quota is free for smaller ones. */
  alarmFreeShare: 1 / 8,
  /** A member warns its operator when it cannot keep this share free. */
  warningFreeShare: 1 / 5,
  /** What the platform allows a database. A member on the Free plan measures the exact size. */
  freePlanBytes: 1_000_000_000,
  paidPlanBytes: 10_000_000_000,
  /**
   * The last bytes of a database, or this share of a small one, are for the work that empties it.
   * They hold several flushes and the log behind them.
   */
  headroomBytes: 32 * MiB,
  headroomShareMax: 1 / 8,
  /** Once so much of the headroom is used, a deletion waits until earlier ones are compacted. */
  deletionHeadroomBytes: 20 * MiB,
  /** A member that is stopped for a restore leaves only this share of it, for the next step. */
  restoreHeadroomShare: 1 / 8,
  /** A segment of the log within the headroom. Only whole segments free space. */
  fullSegmentBytes: 1 * MiB,
  /** Open snapshots may keep so much there, which lets them survive the ends of a few leases. */
  fullKeptBytes: 1 * MiB,
  /** After a snapshot has not fitted, a member tries again once it lacks this share less of it. */
  snapshotRetryShare: 1 / 16,
  /** Between these sizes, a database may be at the 1 GB of the Free plan, by either definition. */
  probeFromBytes: 900_000_000,
  probeToBytes: 1040 * MiB,
  /** The room that a starting member must know of there: more than it writes in one event. */
  probeRoomBytes: 32 * MiB,
  /** A probe writes more, and the reserve, so that the next starts need none. */
  probeBytes: 72 * MiB,
  /** Each may cost a restart. A brief fault ends in the pause before the next. */
  probeAttempts: 3,
  probePauseMs: 1_000,
  /** An error that leaves the instance alive costs little, so an attempt needs so many in a row. */
  probeErrors: 4,
  /** The writes that must pass between two attempts. Random faults rarely spare so many. */
  probeControls: 16,
  /** The size of a step beside the usual one, once the first of those has failed. */
  probeFineShare: 1 / 32,
  /**
   * After this time a member that lacks room tries its limit again, which costs a restart: one that
   * no probe has confirmed, one that it has not recorded, and that of the Free plan.
   */
  unconfirmedLimitMs: 2_000,
  unrecordedLimitMs: 60_000,
  recordedLimitMs: 3_600_000,
  /** The quota that suits the Free plan. Log, overdraft and reserve fit beside it. */
  freePlanQuotaBytes: 600_000_000,
  /** A member with peers also needs room for the snapshot of a whole state. */
  freePlanPeersQuotaBytes: 350_000_000,
} as const;
