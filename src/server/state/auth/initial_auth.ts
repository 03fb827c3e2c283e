import { create } from '@bufbuild/protobuf';
import { decodeBase64, encodeBase64 } from '../../../shared/api/base64.ts';
import type {
  InitialAuth,
  InitialRole,
  InitialUser,
} from '../../../shared/api/clusters/definition.ts';
import { Permission_Type } from '../../../shared/api/gen/auth_pb.ts';
import type { Command } from '../../../shared/api/gen/command_pb.ts';
import {
  AuthEnableRequestSchema,
  AuthRoleAddRequestSchema,
  AuthRoleGrantPermissionRequestSchema,
  AuthUserAddRequestSchema,
  AuthUserGrantRoleRequestSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import type { AuthReader } from './auth_store.ts';
import { ROOT } from './permissions.ts';

type Request = Command['request'];

/**
 * The commands that create the roles and users of a new cluster and enable authentication. The role
 * root gets a record, as at the first start of a deployment with a root password.
 */
export function initialAuthCommands({ roles, users }: InitialAuth): Request[] {
  return [
    ...[{ name: ROOT, permissions: [] }, ...roles].flatMap(roleCommands),
    ...users.flatMap(userCommands),
    { case: 'authEnable', value: create(AuthEnableRequestSchema) },
  ];
}

/** The current roles and users in the same form, for a copy; null if authentication is disabled. */
export function currentAuth(store: AuthReader): InitialAuth | null {
  if (!store.enabled) return null;
  const roles = [...store.roles()].filter(({ name }) => name !== ROOT);
  return {
    roles: roles.map(({ name, permissions }) => ({
      name,
      permissions: permissions.map(({ permType, key, rangeEnd }) => ({
        type: Permission_Type[permType] as keyof typeof Permission_Type,
        key: encodeBase64(key),
        rangeEnd: encodeBase64(rangeEnd),
      })),
    })),
    users: [...store.users()].map(({ name, passwordHash, roles: granted }) => ({
      name,
      passwordHash: passwordHash || null,
      roles: granted,
    })),
  };
}

function roleCommands({ name, permissions }: InitialRole): Request[] {
  const grants = permissions.map(({ type, key, rangeEnd }): Request => {
    const permType = Permission_Type[type];
    const perm = { permType, key: decodeBase64(key), rangeEnd: decodeBase64(rangeEnd) };
    const value = create(AuthRoleGrantPermissionRequestSchema, { name, perm });
    return { case: 'authRoleGrantPermission', value };
  });
  return [{ case: 'authRoleAdd', value: create(AuthRoleAddRequestSchema, { name }) }, ...grants];
}

function userCommands({ name, passwordHash, roles }: InitialUser): Request[] {
  const value = create(AuthUserAddRequestSchema, {
    name,
    hashedPassword: passwordHash ?? '',
    options: { noPassword: passwordHash === null },
  });
  const grants = roles.map((role): Request => {
    const grant = create(AuthUserGrantRoleRequestSchema, { user: name, role });
    return { case: 'authUserGrantRole', value: grant };
  });
  return [{ case: 'authUserAdd', value }, ...grants];
}
