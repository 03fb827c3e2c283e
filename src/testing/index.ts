/** etcd clusters in the process of a test: see docs/guide/testing.md. */
export type { Clock } from '../client/index.ts';
export type { Cluster, ClusterBinding, ClusterEnv, ClusterOptions, TestClock } from './api.ts';
export { createCluster } from './cluster.ts';
