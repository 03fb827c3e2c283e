const MiB = 1024 * 1024;

/** Limits of the compaction that makes room in a full member: member/maintenance/quota.ts. */
export const spaceLimits = {
  /** How long writes wait for that compaction. It takes longer only in a large database. */
  reclaimWaitMs: 1_000,
  /** From then on, writes may exceed the quota by this share until the compaction ends. */
  reclaimOverdraft: 1 / 16,
  /** Its first pass keeps this share of the revisions, so that passes over all rows stay rare. */
  reclaimKeptShare: 3 / 4,
  /** A database of this size finds out whether it may pass the 1 GB of the Free plan. */
  probeFromBytes: 900_000_000,
  /** Beyond a gigabyte by either definition. */
  probeToBytes: 1040 * MiB,
  /** The probe waits for the disk after so many rows, which bounds its memory. */
  probeRowsPerSync: 8,
  /** A reset can end one probe, but hardly two in a row. */
  probeFailuresMax: 2,
  /** The default quota on the Free plan. Log, overdraft and reserve fit beside it. */
  freePlanQuotaBytes: 600_000_000,
  /** A member with peers also needs room for the snapshot of a whole state. */
  freePlanPeersQuotaBytes: 350_000_000,
} as const;
