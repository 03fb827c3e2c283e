import type { DescMessage, DescMethod, MessageInitShape } from '@bufbuild/protobuf';
import type { UserPassword } from '../../../shared/api/auth/password.ts';
import { subjectProblem } from '../../../shared/api/auth/subject.ts';
import type { CallContext } from '../../../shared/api/call.ts';
import { Code, EtcdError } from '../../../shared/api/errors/error.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import {
  Auth,
  type AuthUserAddRequest,
  type AuthUserChangePasswordRequest,
} from '../../../shared/api/gen/rpc_pb.ts';
import { ROOT, ROOT_PERMISSION } from '../../state/auth/permissions.ts';
import {
  validatePermission,
  validateRoleAdd,
  validateUserAdd,
} from '../../state/auth/validate_auth.ts';
import { isPasswordHash } from '../auth/passwords.ts';
import { type Route, unary } from '../requests/service.ts';
import type { RunningMember } from '../running_member.ts';

/** etcd's Auth service. */
export function authService(member: RunningMember): Route[] {
  return [
    unary(Auth.method.authenticate, async ({ name, password }, context) => {
      const token = await member.login.logIn(name, password, context);
      return { header: member.header(), token };
    }),
    ...changes(member),
    ...reads(member),
  ];
}

type Case = NonNullable<Command['request']['case']>;
type RequestOf<C extends Case> = Extract<Command['request'], { case: C }>['value'];

/** The methods that propose a command, some of them after a validation or a password hash. */
function changes(member: RunningMember): Route[] {
  const { method } = Auth;
  return [
    change(member, method.authEnable, 'authEnable'),
    change(member, method.authDisable, 'authDisable'),
    change(member, method.userAdd, 'authUserAdd', (request) => hashedUser(member, request)),
    change(member, method.userDelete, 'authUserDelete'),
    change(member, method.userChangePassword, 'authUserChangePassword', (request, context) =>
      hashedPassword(member, request, context),
    ),
    change(member, method.userGrantRole, 'authUserGrantRole'),
    change(member, method.userRevokeRole, 'authUserRevokeRole'),
    change(member, method.roleAdd, 'authRoleAdd', (request) => {
      validateRoleAdd(request);
      return request;
    }),
    change(member, method.roleDelete, 'authRoleDelete'),
    change(member, method.roleGrantPermission, 'authRoleGrantPermission', (request) => {
      validatePermission(request);
      const problem = request.perm && subjectProblem(request.perm);
      if (problem) throw new EtcdError(Code.invalidArgument, `edgetcd: the permission ${problem}`);
      return request;
    }),
    change(member, method.roleRevokePermission, 'authRoleRevokePermission'),
  ];
}

/** A method whose request is a command, possibly after `prepare`. */
function change<C extends Case, I extends DescMessage, O extends DescMessage>(
  member: RunningMember,
  method: DescMethod & { readonly input: I; readonly output: O },
  name: C,
  prepare?: (request: RequestOf<C>, context: CallContext) => RequestOf<C> | Promise<RequestOf<C>>,
): Route {
  return unary(method, async (request, context) => {
    const given = request as RequestOf<C>;
    const value = prepare ? await prepare(given, context) : given;
    return member.commit<MessageInitShape<O>>({ case: name, value } as Command['request'], context);
  });
}

/** The log gets only the hash of the password. As in etcd, a hash from the client is ignored. */
async function hashedUser(member: RunningMember, request: AuthUserAddRequest) {
  validateUserAdd({ ...request, hashedPassword: '' });
  const hash = request.options?.noPassword ? '' : await passwordHash(member, request.password);
  return { ...request, password: '', hashedPassword: hash };
}

/** If the request has no password, its own hash is used. */
async function hashedPassword(
  member: RunningMember,
  request: AuthUserChangePasswordRequest,
  context: CallContext,
) {
  const { name, password } = request;
  const hash =
    password === ''
      ? ownHash(request)
      : ((await unchangedHash(member, { user: name, password }, context)) ??
        (await passwordHash(member, password)));
  return { ...request, password: '', hashedPassword: hash };
}

/**
 * The user's hash, if it is one of this password. Calls in flight and open streams recognize their
 * password by that hash, so a new salt would end them.
 */
async function unchangedHash(member: RunningMember, sent: UserPassword, context: CallContext) {
  await member.consensus.linearizable(context);
  const { access, passwords } = member.authentication;
  const hash = member.machine.auth.user(sent.user)?.passwordHash;
  if (hash === undefined || passwords.isOutdated(hash)) return null;
  return (await access.knownPasswords.matches(sent, hash, context)) ? hash : null;
}

function passwordHash(member: RunningMember, password: string): Promise<string> {
  return member.authentication.passwords.hash(password);
}

function ownHash({ hashedPassword: encoded }: AuthUserChangePasswordRequest): string {
  const hash = decodeBase64(encoded);
  if (hash === '' || isPasswordHash(hash)) return hash;
  throw EtcdError.of('passwordHashUnknown');
}

function decodeBase64(text: string): string {
  try {
    return atob(text);
  } catch {
    throw EtcdError.of('passwordHashUnknown');
  }
}

/** The methods that only read. They are linearizable, like etcd's, which go through the log. */
function reads(member: RunningMember): Route[] {
  const { method } = Auth;
  const readAuth = async (context: CallContext) => {
    await member.consensus.linearizable(context);
    const { auth, authorizer } = member.machine;
    return { auth, authorizer, caller: member.caller(context), header: member.header() };
  };
  return [
    unary(method.authStatus, async (_request, context) => {
      await member.consensus.linearizable(context);
      const { enabled, revision } = member.machine.auth;
      return { header: member.header(), enabled, authRevision: BigInt(revision) };
    }),
    unary(method.userGet, async ({ name }, context) => {
      const { auth, authorizer, caller, header } = await readAuth(context);
      authorizer.checkUserRecord(caller, name);
      const user = auth.user(name);
      if (user === null) throw EtcdError.of('userNotFound');
      return { header, roles: [...user.roles] };
    }),
    unary(method.userList, async (_request, context) => {
      const { auth, authorizer, caller, header } = await readAuth(context);
      authorizer.checkAdmin(caller);
      const users = Array.from(auth.users(), ({ name }) => name);
      return { header, users };
    }),
    unary(method.roleGet, async ({ role: name }, context) => {
      const { auth, authorizer, caller, header } = await readAuth(context);
      authorizer.checkRoleRecord(caller, name);
      const role = auth.role(name);
      if (role === null) throw EtcdError.of('roleNotFound');
      const perm = name === ROOT ? [ROOT_PERMISSION] : [...role.permissions];
      return { header, perm };
    }),
    unary(method.roleList, async (_request, context) => {
      const { auth, authorizer, caller, header } = await readAuth(context);
      authorizer.checkAdmin(caller);
      const roles = Array.from(auth.roles(), ({ name }) => name);
      return { header, roles };
    }),
  ];
}
