/** The client of edgetcd: `import { Etcd } from 'edgetcd/client'`. */
export type * as messages from '../api/gen/messages.ts';
export {
  Auth,
  type PermissionKind,
  type PermissionScope,
  Role,
  type RolePermission,
  User,
} from './auth.ts';
export type { Fetcher, Init } from './channel.ts';
export type { Clock } from './clock.ts';
export { Cluster } from './cluster.ts';
export {
  type ClusterLimits,
  type ClusterOptions,
  Clusters,
  type NamedCluster,
} from './clusters.ts';
export { DeleteBuilder } from './delete.ts';
export { Campaign, Election } from './election.ts';
export {
  Code,
  EtcdClusterReplacedError,
  EtcdError,
  EtcdLeaseInvalidError,
  EtcdLockFailedError,
  EtcdLockHeldError,
  EtcdNoLeaderError,
  EtcdWatchCanceledError,
  EtcdWatchCompactedError,
  type Outcome,
} from './error.ts';
export { Etcd } from './etcd.ts';
export { Increment, type IncrementOptions } from './increment.ts';
export type { Bytes, KeyRange, Value } from './key_space.ts';
export { KeyValue, type KeyValueJson } from './key_value.ts';
export { Lease, type LeaseOptions } from './lease.ts';
export type { LeaseId } from './lease_id.ts';
export { Lock, LockBuilder } from './lock.ts';
export { Maintenance, type ReadLeaseChange } from './maintenance.ts';
export { Namespace } from './namespace.ts';
export type {
  AuthOptions,
  CallOptions,
  EtcdOptions,
  FreshnessOptions,
  ReadOptions,
  WriteOptions,
} from './options.ts';
export { Presence, type PresenceOptions } from './presence.ts';
export { PutBuilder } from './put.ts';
export type { PutOptions } from './put_now.ts';
export { MultiRangeBuilder, SingleRangeBuilder, type SortOrder, type SortTarget } from './range.ts';
export type {
  DeleteResult,
  IncrementResult,
  OperationResult,
  PutResult,
  RangeResult,
  ReadOrigin,
  ReadResult,
  ReadSource,
  TxnResult,
} from './result.ts';
export type { OpenSocket, SocketEvent, SocketLike } from './socket.ts';
export {
  type CompareColumn,
  type CompareOperator,
  type Comparison,
  type Operation,
  Txn,
} from './txn.ts';
export { EtcdValueError, type Validator, type ValueIssue } from './typed_value.ts';
export type { Updater } from './update.ts';
export { View, type ViewOptions } from './view.ts';
export {
  type JsonWatchEvent,
  type WatchBatch,
  WatchBuilder,
  type WatchEvent,
  Watcher,
} from './watch.ts';
