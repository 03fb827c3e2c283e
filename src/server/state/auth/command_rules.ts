import type { Caller } from '../../../shared/api/auth/caller.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import type { Authorizer } from './authorizer.ts';

type Request = Command['request'];
type Case = NonNullable<Request['case']>;
type RequestOf<C extends Case> = Extract<Request, { case: C }>['value'];

/** Returns if the caller may send this command, or throws the reason. */
type Rule<C extends Case> = (authorizer: Authorizer, caller: Caller, request: RequestOf<C>) => void;

type AnyRule = (authorizer: Authorizer, caller: Caller) => void;

const user: AnyRule = (authorizer, caller) => authorizer.checkUser(caller);
const admin: AnyRule = (authorizer, caller) => authorizer.checkAdmin(caller);

/** Only members propose these commands, as internal callers, which are not checked. */
const member: AnyRule = () => {
  throw EtcdError.of('permissionDenied');
};

/**
 * The permission that each command needs while authentication is enabled. Reads, and methods that
 * do not use the log, are in api/methods.ts.
 */
const RULES: { readonly [C in Case]: Rule<C> } = {
  put: (authorizer, caller, request) => authorizer.checkPut(caller, request),
  deleteRange: (authorizer, caller, request) => authorizer.checkDeleteRange(caller, request),
  increment: (authorizer, caller, request) => authorizer.checkIncrement(caller, request),
  txn: (authorizer, caller, request) => authorizer.checkTxn(caller, request),
  compaction: admin,

  leaseGrant: user,
  leaseRevoke: (authorizer, caller, { ID }) => authorizer.checkLeaseKeys(caller, ID, 'write'),

  leaseExpire: member,
  leaseCheckpoint: member,
  keysExpire: member,
  deadlinesToLeases: member,

  memberAdd: admin,
  memberRemove: admin,
  memberPromote: admin,
  memberUpdate: admin,
  memberPublish: member,

  alarm: admin,
  downgradeInfoSet: admin,
  clusterVersionSet: member,

  readLeases: admin,
  seal: member,
  sealOpen: member,
  replicaSubscribe: member,

  authEnable: admin,
  authDisable: admin,
  authUserAdd: admin,
  authUserDelete: admin,
  authUserChangePassword: admin,
  authUserGrantRole: admin,
  authUserRevokeRole: admin,
  authRoleAdd: admin,
  authRoleDelete: admin,
  authRoleGrantPermission: admin,
  authRoleRevokePermission: admin,
  authLogin: member,
  authTokenRenew: member,
  authTokensExpire: member,
  authBootstrap: member,

  // v2 has its own users and roles, which its commands carry.
  v2Change: member,
  v2Expire: member,
  v2UserPut: member,
  v2UserDelete: member,
  v2RolePut: member,
  v2RoleDelete: member,
  v2AuthSwitch: member,
};

/** @throws EtcdError when the caller may not send the command */
export function authorize(authorizer: Authorizer, caller: Caller, request: Request): void {
  if (!authorizer.enabled || caller.internal || request.case === undefined) return;
  // The table is indexed by the case of the request that the rule gets.
  const rule = RULES[request.case] as Rule<Case>;
  rule(authorizer, caller, request.value);
}
