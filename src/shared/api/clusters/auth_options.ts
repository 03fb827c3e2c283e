import { limits as most } from '../../config.ts';
import { compareBytes, utf8 } from '../../lib/bytes.ts';
import { subjectProblem } from '../auth/subject.ts';
import { encodeBase64 } from '../base64.ts';
import { Code, EtcdError } from '../errors/error.ts';
import type { Permission } from '../gen/auth_pb.ts';
import type { JsonField } from '../json/field.ts';
import { decodeJson } from '../json/json.ts';
import { wellFormed } from '../json/text.ts';
import type { InitialRole } from './definition.ts';

/** The user and the role that may do everything. */
const ROOT = 'root';

/** A user as the options of a cluster define it. */
export interface UserOptions {
  readonly name: string;
  /** Null: the user has no password, and acts only through a credential of the deployment. */
  readonly password: string | null;
  /** Null: not given. The user then has the role of its own name, if there is one. */
  readonly roles: readonly string[] | null;
}

/** The roles and users of a new cluster, before the passwords are hashed. */
export interface AuthPlan {
  readonly roles: readonly InitialRole[];
  readonly users: readonly PlannedUser[];
}

export interface PlannedUser extends UserOptions {
  readonly roles: readonly string[];
}

type Permissions = InitialRole['permissions'];
type StoredPermission = Permissions[number];

const PERMISSION_FIELDS = ['permType', 'key', 'key_utf8', 'range_end', 'range_end_utf8', 'prefix'];

/** Reads `{"writer":[PERMISSION,…],…}`. @throws EtcdError */
export function readRoles(field: JsonField): readonly InitialRole[] {
  return [...field.fields(null)].map(([name, list]) => {
    checkName(list, name);
    if (name === ROOT) throw list.refusal('always exists and may do everything: leave it out');
    const permissions = list.elements().map(readPermission);
    if (permissions.length > most.authPermissionsPerRoleMax) {
      throw list.refusal(`has more than ${most.authPermissionsPerRoleMax} permissions`);
    }
    return { name, permissions };
  });
}

function readPermission(field: JsonField): StoredPermission {
  field.fields(PERMISSION_FIELDS);
  const { permType, key, rangeEnd } = decodePermission(field);
  const type = (['READ', 'WRITE', 'READWRITE'] as const)[permType];
  if (type === undefined) throw field.refusal('has a permType other than READ, WRITE, READWRITE');
  if (key.length === 0) {
    throw field.refusal('has no key; {"key_utf8":"","prefix":true} stands for all keys');
  }
  if (Math.max(key.length, rangeEnd.length) > most.authPermissionKeyBytesMax) {
    throw field.refusal(`has a key of more than ${most.authPermissionKeyBytesMax} bytes`);
  }
  // An end of one zero byte stands for no end.
  const isOpen = rangeEnd.length === 0 || (rangeEnd.length === 1 && rangeEnd[0] === 0);
  if (!isOpen && compareBytes(key, rangeEnd) >= 0) {
    throw field.refusal('has a range_end that is not after its key');
  }
  const problem = subjectProblem({ key, rangeEnd });
  if (problem !== null) throw field.refusal(problem);
  return { type, key: encodeBase64(key), rangeEnd: encodeBase64(rangeEnd) };
}

function decodePermission(field: JsonField): Permission {
  try {
    return decodeJson({ typeName: 'authpb.Permission' }, field.text) as Permission;
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    const forms = 'key and range_end are base64, key_utf8 and range_end_utf8 are text';
    throw field.refusal(`is not a permission: ${error.message} (${forms})`);
  }
}

/** Reads `{"ann":{"password":"secret","roles":["writer"]},…}`. @throws EtcdError */
export function readUsers(field: JsonField): readonly UserOptions[] {
  return [...field.fields(null)].map(([name, user]) => {
    checkName(user, name);
    const fields = user.fields(['password', 'roles']);
    const password = fields.get('password');
    const roles = fields.get('roles');
    return {
      name,
      password: password === undefined ? null : readPassword(password),
      roles: roles === undefined ? null : readRoleNames(roles),
    };
  });
}

function readPassword(field: JsonField): string | null {
  const { value } = field;
  if (value === null) return null;
  if (typeof value !== 'string') throw field.wrongKind('a string or null');
  if (value === '') throw field.refusal('is empty: leave it out for a user without a password');
  if (utf8(value).length > most.authPasswordBytesMax) {
    throw field.refusal(`has more than ${most.authPasswordBytesMax} bytes`);
  }
  return value;
}

function readRoleNames(field: JsonField): readonly string[] {
  const names = new Set<string>();
  for (const element of field.elements()) {
    const { value } = element;
    if (typeof value !== 'string') throw element.mismatch('the name of a role');
    if (names.has(value)) throw element.refusal(`repeats the role ${JSON.stringify(value)}`);
    names.add(value);
  }
  return [...names];
}

function checkName(field: JsonField, name: string): void {
  if (name === '') throw field.refusal('has an empty name');
  if (wellFormed(name) !== name) throw field.refusal('has a name that is not UTF-8');
  if (utf8(name).length > most.authNameBytesMax) {
    throw field.refusal(`has a name of more than ${most.authNameBytesMax} bytes`);
  }
}

/**
 * All roles and users of a new cluster. They include root, and a user for each role, because a
 * credential of the deployment with that role acts as the user of that name. Null if none are
 * given, which leaves authentication disabled. @throws EtcdError for a user with an unknown role
 */
export function planAuth(
  roles: readonly InitialRole[],
  given: readonly UserOptions[],
): AuthPlan | null {
  if (roles.length === 0 && given.length === 0) return null;
  const known = new Set([ROOT, ...roles.map(({ name }) => name)]);
  const users = new Map<string, PlannedUser>();
  for (const user of given) users.set(user.name, { ...user, roles: rolesOf(user, known) });
  for (const name of known) {
    if (!users.has(name)) users.set(name, { name, password: null, roles: [name] });
  }
  const all = [...users.values()];
  requireAtMost(most.authUsersMax, all.length, 'users, those of its roles included');
  const withPassword = all.filter(({ password }) => password !== null);
  requireAtMost(most.clusterPasswordsMax, withPassword.length, 'users with a password');
  return { roles, users: all };
}

function rolesOf({ name, roles }: UserOptions, known: ReadonlySet<string>): readonly string[] {
  if (roles === null) return known.has(name) ? [name] : [];
  const unknown = roles.find((role) => !known.has(role));
  if (unknown !== undefined) {
    const field = JSON.stringify(`users.${name}.roles`);
    throw invalid(
      `${field} has ${JSON.stringify(unknown)}, which "roles" does not define; there are ${[...known].join(', ')}`,
    );
  }
  const all = name === ROOT ? [...new Set([ROOT, ...roles])] : roles;
  if (all.length <= most.authRolesPerUserMax) return all;
  throw invalid(
    `"users" gives ${JSON.stringify(name)} more than ${most.authRolesPerUserMax} roles`,
  );
}

function requireAtMost(largest: number, count: number, what: string): void {
  if (count > largest) throw invalid(`a new cluster has at most ${largest} ${what}, not ${count}`);
}

function invalid(message: string): EtcdError {
  return new EtcdError(Code.invalidArgument, message);
}
