/** Limits of the named clusters of a deployment. */
export const clusterLimits = {
  /** Every member of a cluster keeps what its options define in one row. */
  clusterOptionsBytesMax: 64 * 1024,
  /** The first use of a cluster waits for the hashes of all passwords, at 30 ms of CPU each. */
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
  /** How long a deletion may take. Members that are far away take the longest. */
  clusterDeletionMs: 20_000,
} as const;
