/**
 * The tests that `QUICK=yes` leaves out, as `.ci/run` does before a merge. Each takes long, and a
 * test that stays covers the same feature. `.ci/run --nightly` runs them all.
 */

export const NIGHTLY_FILES = [
  // `.ci/run` runs fewer seeds instead.
  'test/sim/sim.*.test.ts',
  // The suites of the client and of bad input also run in other places.
  'test/e2e/{bad_input,cluster_clients}.test.ts',
  'test/upgrade/deployment.test.ts',
  // restore_in_place.test.ts and platform_rules.test.ts stay.
  'test/e2e/{restore_commands,meter}.test.ts',
  // They wait for minutes. The conformance cases of the area `wire` stay.
  'test/e2e/{gateway_clients,departures}.test.ts',
  // They need large downloads. grpc_proxy.test.ts and kubernetes.test.ts stay.
  'test/e2e/{vault,kube_apiserver}.test.ts',
];

/** Parts of titles. A later test of the same file must not depend on one of these. */
export const NIGHTLY_TITLES = [
  // Large amounts of data or load.
  /of 100,000 keys restores a cluster/,
  /scroll through 100,000 keys/,
  /etcdctl check perf/,
  /rejects writes, and accepts them again after compact/,
  /brings a member that missed 1,000 puts up to date/,
  // Further seeds, and further places of one fault.
  /an app reads what the model says.*seed [2-5]$/,
  /by fetch a lock (and its app outlast|without other calls outlasts) a stall of member [12]/,
  /by (fetch|session) so they do in a named cluster, at member 2/,
  // Long waits.
  /keeps a draft when the login ends/,
  /keeps the totals of its usage, and is active/,
  /say why a long wait has failed/,
  /the meter of three members agrees/,
  // Further combinations of a transport, a kind of cluster and a fault.
  /the client over (fetch in a named cluster|a session through a proxy)/,
  /a client over the default transport, while members are killed/,
  /saves the one member that runs of a named cluster/,
  /their rowsWritten have stopped serve after midnight, in a cluster of 1/,
  // Further faults, each with a cluster of its own.
  /adds a member while the others are killed/,
  /continue at a member that was paused/,
  /removes revisions older than its retention, also after the leader/,
  /continue with their own registrations if killed/,
  /keeps its tree and expires keys with a TTL after all members/,
  /loses no write when objects are replaced and calls refused/,
  /delivers the messages of a WebSocket in order/,
  /while the gRPC proxy is killed and restarted/,
  /survive a restart of all members with their full TTL/,
  // Further ways to start or to restore a cluster.
  /find each other through the discovery service of a real etcd/,
  /find each other by DNS SRV through DNS over HTTPS/,
  /runbook restores that snapshot on three machines/,
  /--force-new-cluster makes a restored founder serve/,
  /back from one of three machines/,
  /runs three members on three machines/,
  /find each other through our discovery service/,
  /is not modified, and npm start explains how to proceed/,
  /a proxy for three real etcd members/,
  // It has the same files as the package from a tarball.
  /the package from a git repository/,
  /installs the package as the manual says/,
];
