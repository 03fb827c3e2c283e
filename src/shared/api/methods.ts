import { METHOD_OUTLINES } from './gen/outlines.ts';
import type { MessageName } from './protobuf/message_plan.ts';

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
  readonly input: MessageName;
  readonly output: MessageName;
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

type FullName = keyof typeof METHOD_OUTLINES;
type Row = readonly [path: string, fullName: FullName, rule: MethodRule, traits: Traits];

/**
 * Every method of etcd 3.7, and those that only edgetcd has. The position of a row is the method's
 * number in sessions, so a new one goes last. `npm run generate` copies what the client needs.
 */
const TABLE: readonly Row[] = [
  ['/v3/kv/range', 'etcdserverpb.KV/Range', 'later', { ...KV_READ, batch: true, front: 'fast' }],
  ['/v3/kv/put', 'etcdserverpb.KV/Put', 'later', { ...KV_WRITE, keyedAs: 'put' }],
  [
    '/v3/kv/deleterange',
    'etcdserverpb.KV/DeleteRange',
    'later',
    { ...KV_WRITE, keyedAs: 'deleteRange' },
  ],
  [
    '/v3/kv/txn',
    'etcdserverpb.KV/Txn',
    'later',
    { ...KV_WRITE, keyedAs: 'txn', batch: false, freshness: true },
  ],
  ['/v3/kv/compaction', 'etcdserverpb.KV/Compact', 'admin', { ...WRITE, needs: 'quorum' }],
  ['/v3/watch', 'etcdserverpb.Watch/Watch', 'later', { ...BULK_READ, endless: true }],
  [
    '/v3/lease/grant',
    'etcdserverpb.Lease/LeaseGrant',
    'user',
    { ...WRITE, needs: 'quorum', keyedAs: 'leaseGrant' },
  ],
  ['/v3/lease/revoke', 'etcdserverpb.Lease/LeaseRevoke', 'user', { ...URGENT, needs: 'quorum' }],
  [
    '/v3/lease/keepalive',
    'etcdserverpb.Lease/LeaseKeepAlive',
    'user',
    { ...URGENT, needs: 'quorum', batch: true, front: 'fast' },
  ],
  [
    '/v3/lease/timetolive',
    'etcdserverpb.Lease/LeaseTimeToLive',
    'user',
    { ...READ, forwarded: true },
  ],
  ['/v3/lease/leases', 'etcdserverpb.Lease/LeaseLeases', 'user', READ],
  ['/v3/cluster/member/add', 'etcdserverpb.Cluster/MemberAdd', 'admin', LEADER_WRITE],
  ['/v3/cluster/member/remove', 'etcdserverpb.Cluster/MemberRemove', 'admin', LEADER_WRITE],
  ['/v3/cluster/member/update', 'etcdserverpb.Cluster/MemberUpdate', 'admin', WRITE],
  ['/v3/cluster/member/list', 'etcdserverpb.Cluster/MemberList', 'user', READ],
  ['/v3/cluster/member/promote', 'etcdserverpb.Cluster/MemberPromote', 'admin', LEADER_WRITE],
  ['/v3/maintenance/alarm', 'etcdserverpb.Maintenance/Alarm', 'user', WRITE],
  [
    '/v3/maintenance/status',
    'etcdserverpb.Maintenance/Status',
    'user',
    { ...READ, needs: 'member', learner: true },
  ],
  ['/v3/maintenance/defragment', 'etcdserverpb.Maintenance/Defragment', 'admin', WRITE],
  ['/v3/maintenance/hash', 'etcdserverpb.Maintenance/Hash', 'admin', READ],
  ['/v3/maintenance/hashkv', 'etcdserverpb.Maintenance/HashKV', 'admin', READ],
  [
    '/v3/maintenance/snapshot',
    'etcdserverpb.Maintenance/Snapshot',
    'admin',
    { ...BULK_READ, learner: true },
  ],
  [
    '/v3/maintenance/transfer-leadership',
    'etcdserverpb.Maintenance/MoveLeader',
    'admin',
    LEADER_WRITE,
  ],
  ['/v3/maintenance/downgrade', 'etcdserverpb.Maintenance/Downgrade', 'admin', WRITE],
  ['/v3/auth/enable', 'etcdserverpb.Auth/AuthEnable', 'admin', WRITE],
  ['/v3/auth/disable', 'etcdserverpb.Auth/AuthDisable', 'admin', WRITE],
  ['/v3/auth/status', 'etcdserverpb.Auth/AuthStatus', 'anyone', READ],
  // A retry creates a second token, which does no harm: both are valid.
  [
    '/v3/auth/authenticate',
    'etcdserverpb.Auth/Authenticate',
    'anyone',
    { ...READ, needs: 'quorum' },
  ],
  ['/v3/auth/user/add', 'etcdserverpb.Auth/UserAdd', 'admin', WRITE],
  ['/v3/auth/user/get', 'etcdserverpb.Auth/UserGet', 'user', READ],
  ['/v3/auth/user/list', 'etcdserverpb.Auth/UserList', 'admin', READ],
  ['/v3/auth/user/delete', 'etcdserverpb.Auth/UserDelete', 'admin', WRITE],
  ['/v3/auth/user/changepw', 'etcdserverpb.Auth/UserChangePassword', 'admin', WRITE],
  ['/v3/auth/user/grant', 'etcdserverpb.Auth/UserGrantRole', 'admin', WRITE],
  ['/v3/auth/user/revoke', 'etcdserverpb.Auth/UserRevokeRole', 'admin', WRITE],
  ['/v3/auth/role/add', 'etcdserverpb.Auth/RoleAdd', 'admin', WRITE],
  ['/v3/auth/role/get', 'etcdserverpb.Auth/RoleGet', 'user', READ],
  ['/v3/auth/role/list', 'etcdserverpb.Auth/RoleList', 'admin', READ],
  ['/v3/auth/role/delete', 'etcdserverpb.Auth/RoleDelete', 'admin', WRITE],
  ['/v3/auth/role/grant', 'etcdserverpb.Auth/RoleGrantPermission', 'admin', WRITE],
  ['/v3/auth/role/revoke', 'etcdserverpb.Auth/RoleRevokePermission', 'admin', WRITE],
  // Locks and elections are built on KV and leases, whose permissions apply.
  ['/v3/lock/lock', 'v3lockpb.Lock/Lock', 'later', { ...WRITE, waits: true }],
  ['/v3/lock/unlock', 'v3lockpb.Lock/Unlock', 'later', URGENT],
  ['/v3/election/campaign', 'v3electionpb.Election/Campaign', 'later', { ...WRITE, waits: true }],
  ['/v3/election/proclaim', 'v3electionpb.Election/Proclaim', 'later', WRITE],
  ['/v3/election/leader', 'v3electionpb.Election/Leader', 'later', READ],
  ['/v3/election/observe', 'v3electionpb.Election/Observe', 'later', { ...READ, endless: true }],
  ['/v3/election/resign', 'v3electionpb.Election/Resign', 'later', URGENT],
  // Only edgetcd has these four.
  ['/v3/kv/history', 'edgetcd.History/List', 'later', KV_READ],
  ['/v3/kv/increment', 'edgetcd.Counter/Increment', 'later', { ...KV_WRITE, keyedAs: 'increment' }],
  ['/v3/lease/hold', 'edgetcd.Presence/Hold', 'later', WRITE],
  ['/v3/readleases', 'edgetcd.ReadLeases/Configure', 'admin', WRITE],
  // etcd serves this method only by gRPC.
  ['/v3/kv/rangestream', 'etcdserverpb.KV/RangeStream', 'later', { ...BULK_READ, needs: 'quorum' }],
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

function methodOfRow([path, fullName, rule, traits]: Row): Method {
  const [service = '', name = ''] = fullName.split('/');
  const [kind, request, response] = METHOD_OUTLINES[fullName];
  const [input, output] = [{ typeName: request }, { typeName: response }];
  return { path, service, name, input, output, kind, rule, ...traits };
}
