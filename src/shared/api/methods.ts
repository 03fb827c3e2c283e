import type { DescMessage, DescMethod } from '@bufbuild/protobuf';
import { assert } from '../lib/assert.ts';
import { Counter } from './gen/counter_pb.ts';
import { Election } from './gen/election_pb.ts';
import { History } from './gen/history_pb.ts';
import { Lock } from './gen/lock_pb.ts';
import { Presence } from './gen/presence_pb.ts';
import { ReadLeases } from './gen/read_lease_pb.ts';
import { Auth, Cluster, KV, Lease, Maintenance, Watch } from './gen/rpc_pb.ts';

export type MethodKind = 'unary' | 'server_streaming' | 'bidi_streaming';

/**
 * The check that a method makes first while authentication is enabled:
 *
 * - anyone: none, because callers need the method before they have a token
 * - user: requires a user. The service may ask for more, such as a permission for a lease's keys
 * - admin: requires the role root. Commands are checked again when they are applied
 * - later: the service checks the user together with the keys, so that errors have the form of the
 *   method (a cancelled watch, a lock error without a code)
 *
 * The rules of commands are in state/auth/command_rules.ts; state/auth/authorizer.ts checks the
 * keys of ranges, watches and leases.
 */
export type MethodRule = 'anyone' | 'user' | 'admin' | 'later';

/** What clients, proxies, gateways and members must know about a method before it runs. */
interface Traits {
  /** No request of a `read` changes anything: any member may serve it, and it may be retried. */
  readonly effect: 'read' | 'write';
  /**
   * For `leader`, the dispatcher wakes a sleeping cluster before a unary call. A method that needs
   * a `quorum` wakes it itself if it must, and only briefly. A `member` responds alone.
   */
  readonly needs: 'leader' | 'quorum' | 'member';
  /** Whether a learner serves it, whose state may be far behind. The choice is etcd's. */
  readonly learner: boolean | 'serializable';
  /** Its responses are usually small, so the gateway may send its calls in batches. */
  readonly batch: boolean;
  /** It heeds a freshness, unless the request writes. */
  readonly freshness: boolean;
  /** The command whose result an idempotency key records. Null: the method ignores such a key. */
  readonly keyedAs: 'put' | 'deleteRange' | 'txn' | 'increment' | 'leaseGrant' | null;
  /** Its one response waits for an event, so the transport must notice a client that leaves. */
  readonly waits: boolean;
  /** It keeps or releases what a client holds, so new work must not use up its limits. */
  readonly urgent: boolean;
  /** Its stream goes on after the last request, until the client leaves. */
  readonly endless: boolean;
  /** Only the leader can serve it, and so accepts it from the other members. */
  readonly forwarded: boolean;
  /**
   * How the Node front reaches the member. gRPC calls share sessions, and those in JSON too if the
   * method is `fast`. A `dedicated` call has its own session, which a slow client can pause.
   */
  readonly front: 'shared' | 'fast' | 'dedicated';
}

/** One method of the v3 API, as gRPC and the JSON gateway expose it. */
export interface Method extends Traits {
  /**
   * The gateway's path: `/v3/kv/range`. An alias is a method of its own that differs only in the
   * path.
   */
  readonly path: string;
  /** The full gRPC service name: `etcdserverpb.KV`. */
  readonly service: string;
  readonly name: string;
  readonly input: DescMessage;
  readonly output: DescMessage;
  readonly kind: MethodKind;
  readonly rule: MethodRule;
}

const WRITE: Traits = {
  effect: 'write',
  needs: 'leader',
  learner: false,
  batch: false,
  freshness: false,
  keyedAs: null,
  waits: false,
  urgent: false,
  endless: false,
  forwarded: false,
  front: 'shared',
};
const READ: Traits = { ...WRITE, effect: 'read' };
const KV_WRITE: Traits = { ...WRITE, needs: 'quorum', batch: true, front: 'fast' };
const KV_READ: Traits = { ...READ, needs: 'quorum', learner: 'serializable', freshness: true };
const BULK_READ: Traits = { ...READ, front: 'dedicated' };
const URGENT: Traits = { ...WRITE, urgent: true };
const LEADER_WRITE: Traits = { ...WRITE, forwarded: true };

type Row = readonly [path: string, method: DescMethod, rule: MethodRule, traits: Traits];

/**
 * Every method of etcd 3.7, and those that only edgetcd has. The position of a row is the method's
 * number in sessions, so a new one goes last. `npm run generate` copies what the client needs.
 */
const TABLE: readonly Row[] = [
  ['/v3/kv/range', KV.method.range, 'later', { ...KV_READ, batch: true, front: 'fast' }],
  ['/v3/kv/put', KV.method.put, 'later', { ...KV_WRITE, keyedAs: 'put' }],
  ['/v3/kv/deleterange', KV.method.deleteRange, 'later', { ...KV_WRITE, keyedAs: 'deleteRange' }],
  [
    '/v3/kv/txn',
    KV.method.txn,
    'later',
    { ...KV_WRITE, keyedAs: 'txn', batch: false, freshness: true },
  ],
  ['/v3/kv/compaction', KV.method.compact, 'admin', { ...WRITE, needs: 'quorum' }],
  ['/v3/watch', Watch.method.watch, 'later', { ...BULK_READ, endless: true }],
  [
    '/v3/lease/grant',
    Lease.method.leaseGrant,
    'user',
    { ...WRITE, needs: 'quorum', keyedAs: 'leaseGrant' },
  ],
  ['/v3/lease/revoke', Lease.method.leaseRevoke, 'user', { ...URGENT, needs: 'quorum' }],
  [
    '/v3/lease/keepalive',
    Lease.method.leaseKeepAlive,
    'user',
    { ...URGENT, needs: 'quorum', batch: true, front: 'fast' },
  ],
  ['/v3/lease/timetolive', Lease.method.leaseTimeToLive, 'user', { ...READ, forwarded: true }],
  ['/v3/lease/leases', Lease.method.leaseLeases, 'user', READ],
  ['/v3/cluster/member/add', Cluster.method.memberAdd, 'admin', LEADER_WRITE],
  ['/v3/cluster/member/remove', Cluster.method.memberRemove, 'admin', LEADER_WRITE],
  ['/v3/cluster/member/update', Cluster.method.memberUpdate, 'admin', WRITE],
  ['/v3/cluster/member/list', Cluster.method.memberList, 'user', READ],
  ['/v3/cluster/member/promote', Cluster.method.memberPromote, 'admin', LEADER_WRITE],
  ['/v3/maintenance/alarm', Maintenance.method.alarm, 'user', WRITE],
  [
    '/v3/maintenance/status',
    Maintenance.method.status,
    'user',
    { ...READ, needs: 'member', learner: true },
  ],
  ['/v3/maintenance/defragment', Maintenance.method.defragment, 'admin', WRITE],
  ['/v3/maintenance/hash', Maintenance.method.hash, 'admin', READ],
  ['/v3/maintenance/hashkv', Maintenance.method.hashKV, 'admin', READ],
  [
    '/v3/maintenance/snapshot',
    Maintenance.method.snapshot,
    'admin',
    { ...BULK_READ, learner: true },
  ],
  ['/v3/maintenance/transfer-leadership', Maintenance.method.moveLeader, 'admin', LEADER_WRITE],
  ['/v3/maintenance/downgrade', Maintenance.method.downgrade, 'admin', WRITE],
  ['/v3/auth/enable', Auth.method.authEnable, 'admin', WRITE],
  ['/v3/auth/disable', Auth.method.authDisable, 'admin', WRITE],
  ['/v3/auth/status', Auth.method.authStatus, 'anyone', READ],
  // A retry creates a second token, which does no harm: both are valid.
  ['/v3/auth/authenticate', Auth.method.authenticate, 'anyone', { ...READ, needs: 'quorum' }],
  ['/v3/auth/user/add', Auth.method.userAdd, 'admin', WRITE],
  ['/v3/auth/user/get', Auth.method.userGet, 'user', READ],
  ['/v3/auth/user/list', Auth.method.userList, 'admin', READ],
  ['/v3/auth/user/delete', Auth.method.userDelete, 'admin', WRITE],
  ['/v3/auth/user/changepw', Auth.method.userChangePassword, 'admin', WRITE],
  ['/v3/auth/user/grant', Auth.method.userGrantRole, 'admin', WRITE],
  ['/v3/auth/user/revoke', Auth.method.userRevokeRole, 'admin', WRITE],
  ['/v3/auth/role/add', Auth.method.roleAdd, 'admin', WRITE],
  ['/v3/auth/role/get', Auth.method.roleGet, 'user', READ],
  ['/v3/auth/role/list', Auth.method.roleList, 'admin', READ],
  ['/v3/auth/role/delete', Auth.method.roleDelete, 'admin', WRITE],
  ['/v3/auth/role/grant', Auth.method.roleGrantPermission, 'admin', WRITE],
  ['/v3/auth/role/revoke', Auth.method.roleRevokePermission, 'admin', WRITE],
  // Locks and elections are built on KV and leases, whose permissions apply.
  ['/v3/lock/lock', Lock.method.lock, 'later', { ...WRITE, waits: true }],
  ['/v3/lock/unlock', Lock.method.unlock, 'later', URGENT],
  ['/v3/election/campaign', Election.method.campaign, 'later', { ...WRITE, waits: true }],
  ['/v3/election/proclaim', Election.method.proclaim, 'later', WRITE],
  ['/v3/election/leader', Election.method.leader, 'later', READ],
  ['/v3/election/observe', Election.method.observe, 'later', { ...READ, endless: true }],
  ['/v3/election/resign', Election.method.resign, 'later', URGENT],
  // Only edgetcd has these four.
  ['/v3/kv/history', History.method.list, 'later', KV_READ],
  ['/v3/kv/increment', Counter.method.increment, 'later', { ...KV_WRITE, keyedAs: 'increment' }],
  ['/v3/lease/hold', Presence.method.hold, 'later', WRITE],
  ['/v3/readleases', ReadLeases.method.configure, 'admin', WRITE],
  // etcd serves this method only by gRPC.
  ['/v3/kv/rangestream', KV.method.rangeStream, 'later', { ...BULK_READ, needs: 'quorum' }],
];

/** The paths that three methods had in etcd 3.3. */
const ALIASES: Readonly<Record<string, string>> = {
  '/v3/lease/revoke': '/v3/kv/lease/revoke',
  '/v3/lease/timetolive': '/v3/kv/lease/timetolive',
  '/v3/lease/leases': '/v3/kv/lease/leases',
};

/** Each method once, without its alias. */
export const RPCS: readonly Method[] = TABLE.map(methodOfRow);

/** The methods of the gateway, aliases included. */
export const METHODS: readonly Method[] = RPCS.flatMap((method) => {
  const path = ALIASES[method.path];
  return path ? [method, { ...method, path }] : [method];
});

const byPath: ReadonlyMap<string, Method> = new Map(METHODS.map((method) => [method.path, method]));

/** The method at a path of the gateway; undefined where etcd responds 404. */
export function methodOf(path: string): Method | undefined {
  return byPath.get(path);
}

const byName: ReadonlyMap<string, Method> = new Map(
  RPCS.map((method) => [`${method.service}/${method.name}`, method]),
);

/** @param fullName as in gRPC: `etcdserverpb.KV/Range` */
export function methodNamed(fullName: string): Method | undefined {
  return byName.get(fullName);
}

export function isRead(path: string): boolean {
  return methodOf(path)?.effect === 'read';
}

export function waits(path: string): boolean {
  return methodOf(path)?.waits === true;
}

export function takesFreshness(path: string): boolean {
  return methodOf(path)?.freshness === true;
}

export function takesIdempotencyKey(path: string): boolean {
  return Boolean(methodOf(path)?.keyedAs);
}

function methodOfRow([path, { methodKind: kind, ...method }, rule, traits]: Row): Method {
  assert(kind !== 'client_streaming', `${method.name}: etcd has no client streams`);
  return {
    path,
    service: method.parent.typeName,
    name: method.name,
    input: method.input,
    output: method.output,
    kind,
    rule,
    ...traits,
  };
}
