/** Limits of the named clusters of a deployment. */
export const clusterLimits = {
  /** Every member of a cluster keeps what its options define in one row. */
  clusterOptionsBytesMax: 64 * 1024,
  /** The first use of a cluster waits for the hashes of all passwords, at 80 ms of CPU each. */
  clusterPasswordsMax: 32,
  /** The largest limit on the requests of a cluster: far more than its members can serve. */
  clusterRequestsPerSecondMax: 1_000_000,
  /** Clusters whose members a gateway remembers: each takes 1 to 2 KB of its isolate. */
  namedClustersKnownMax: 2_000,
  /** How long gateways and members rely on a permission in the deployment's own cluster. */
  clusterAccessMs: 30_000,
  clusterAccessMax: 2_000,
  /**
   * A page of the list of clusters. It needs a request to each member of them, and the platform
   * allows 1,000 in one invocation on its Free plan.
   */
  clusterListMax: 300,
  /** A page ends early if its clusters have more members than this. */
  clusterListMembersMax: 900,
  /** The keys that a copy reads at once. Each may have a lease, which takes another call. */
  copyPageKeysMax: 256,
  /** A step of a copy ends after so many calls, well below the 1,000 of the Free plan. */
  copyStepCalls: 200,
  /** Or after so much data, which takes a few seconds: a deletion waits for the step. */
  copyStepChars: 32 * 1024 * 1024,
  /** The users and roles that a copy takes along are part of its definition, one row of 2 MB. */
  copyAuthBytesMax: 1024 * 1024,
  /**
   * The least growth between two compactions that make room. A full cluster would otherwise compact
   * at each write, and a watcher that is a moment behind would lose its place.
   */
  compactionStepBytesMin: 256 * 1024,
  /** The usual growth between them: the history then costs about a cent a month. */
  compactionStepBytes: 32 * 1024 * 1024,
  /** How long a deletion may take. Members that are far away take the longest. */
  clusterDeletionMs: 20_000,
} as const;
