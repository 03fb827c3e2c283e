/** The client of edgetcd: `import { Etcd } from 'edgetcd/client'`. */
export type * as messages from '../shared/api/gen/messages.ts';
export {
  Auth,
  type PermissionKind,
  type PermissionScope,
  Role,
  type RolePermission,
  User,
} from './auth.ts';
export type { Clock } from './clock.ts';
export { Cluster } from './cluster.ts';
export {
  type ClusterLimits,
  type ClusterOptions,
  Clusters,
  type NamedCluster,
} from './clusters.ts';
export { Campaign, Election, type ObserveOptions } from './election.ts';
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
export type { Bytes, KeyRange, Value } from './key_space.ts';
export { DeleteBuilder } from './kv/delete.ts';
export { Increment, type IncrementOptions } from './kv/increment.ts';
export { KeyValue, type KeyValueJson } from './kv/key_value.ts';
export { PutBuilder } from './kv/put.ts';
export type { PutOptions } from './kv/put_now.ts';
export {
  MultiRangeBuilder,
  SingleRangeBuilder,
  type SortOrder,
  type SortTarget,
} from './kv/range.ts';
export {
  type CompareColumn,
  type CompareOperator,
  type Comparison,
  type Operation,
  Txn,
} from './kv/txn.ts';
export { EtcdValueError, type Validator, type ValueIssue } from './kv/typed_value.ts';
export type { UpdateOptions, Updater } from './kv/update.ts';
export { View, type ViewOptions } from './kv/view.ts';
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
export type {
  DeleteResult,
  IncrementResult,
  OperationResult,
  Page,
  PutResult,
  RangeResult,
  ReadOrigin,
  ReadResult,
  ReadSource,
  TxnResult,
} from './result.ts';
export type { Fetcher, Init } from './transport/channel.ts';
export type { OpenSocket, SocketEvent, SocketLike } from './transport/socket.ts';
export {
  type JsonWatchEvent,
  type WatchBatch,
  WatchBuilder,
  type WatchEvent,
  Watcher,
} from './watch.ts';
