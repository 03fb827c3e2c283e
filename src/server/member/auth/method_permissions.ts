/**
 * The check that a method makes first while authentication is enabled:
 *
 * - anyone: none, because callers need the method before they have a token
 * - user: requires a user
 * - admin: requires the role root. Commands are checked again when they are applied
 * - later: the service checks the user together with the keys, so that errors have the form of the
 *   method (a cancelled watch, a lock error without a code)
 */
export type MethodRule = 'anyone' | 'user' | 'admin' | 'later';

/**
 * The rules by service and method. A test compares the table with the API, so it is complete. The
 * rules of commands are in state/auth/command_rules.ts; state/auth/authorizer.ts checks the keys of
 * ranges, watches and leases.
 */
const RULES: Readonly<Record<string, Readonly<Record<string, MethodRule>>>> = {
  'etcdserverpb.KV': {
    Range: 'later', // READ on the keys
    RangeStream: 'later', // the same, once at the start
    Put: 'later', // WRITE on the key and on those of its lease; READ for the previous value
    DeleteRange: 'later', // WRITE; READ for the previous values
    Txn: 'later', // all of these, for comparisons, both branches and nested transactions
    Compact: 'admin',
  },
  'etcdserverpb.Watch': {
    Watch: 'later', // READ on the whole range, when the watch is created
  },
  'etcdserverpb.Lease': {
    LeaseGrant: 'user',
    LeaseRevoke: 'user', // and WRITE on the attached keys
    LeaseKeepAlive: 'user', // and WRITE on the attached keys
    LeaseTimeToLive: 'user', // and READ on the attached keys, if requested
    LeaseLeases: 'user', // and READ on the keys of all leases
  },
  'etcdserverpb.Cluster': {
    MemberAdd: 'admin',
    MemberRemove: 'admin',
    MemberUpdate: 'admin',
    MemberList: 'user',
    MemberPromote: 'admin',
  },
  'etcdserverpb.Maintenance': {
    Alarm: 'user', // activating and deactivating: admin
    Status: 'user',
    Defragment: 'admin',
    Hash: 'admin',
    HashKV: 'admin',
    Snapshot: 'admin',
    MoveLeader: 'admin',
    Downgrade: 'admin',
  },
  'etcdserverpb.Auth': {
    Authenticate: 'anyone',
    AuthEnable: 'admin',
    AuthDisable: 'admin',
    AuthStatus: 'anyone',
    UserAdd: 'admin',
    UserGet: 'user', // the caller's own record; others: admin
    UserList: 'admin',
    UserDelete: 'admin',
    UserChangePassword: 'admin',
    UserGrantRole: 'admin',
    UserRevokeRole: 'admin',
    RoleAdd: 'admin',
    RoleGet: 'user', // a role of the caller; others: admin
    RoleList: 'admin',
    RoleDelete: 'admin',
    RoleGrantPermission: 'admin',
    RoleRevokePermission: 'admin',
  },
  'edgetcd.Counter': { Increment: 'later' }, // READ and WRITE on the key
  'edgetcd.History': { List: 'later' }, // READ on the keys
  'edgetcd.Presence': { Hold: 'later' }, // a user, for the grant
  'edgetcd.ReadLeases': { Configure: 'admin' },
  // These services are built on KV and leases, whose permissions apply.
  'v3lockpb.Lock': { Lock: 'later', Unlock: 'later' },
  'v3electionpb.Election': {
    Campaign: 'later',
    Proclaim: 'later',
    Leader: 'later',
    Observe: 'later',
    Resign: 'later',
  },
};

/** A method without a rule requires the role root. */
export function methodRule(service: string, name: string): MethodRule {
  return RULES[service]?.[name] ?? 'admin';
}

/** All methods with a rule, for the test that compares them with the API. */
export function ruledMethods(): string[] {
  return Object.entries(RULES).flatMap(([service, methods]) =>
    Object.keys(methods).map((name) => `${service}/${name}`),
  );
}
