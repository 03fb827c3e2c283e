import { create } from '@bufbuild/protobuf';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { AuthBootstrap } from '../../../shared/api/gen/command_pb.ts';
import {
  AuthDisableResponseSchema,
  AuthEnableResponseSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import type { Auth } from './auth_store.ts';
import { ROOT } from './permissions.ts';
import type { Tokens } from './tokens.ts';

/** Requires the user root with the role root, who can disable it again. */
export function enable(auth: Auth) {
  if (!auth.enabled) {
    const root = auth.user(ROOT);
    if (root === null) throw EtcdError.of('rootUserNotExist');
    if (!root.roles.includes(ROOT)) throw EtcdError.of('rootRoleNotGranted');
    auth.setEnabled(true);
  }
  return create(AuthEnableResponseSchema);
}

/** Ends all tokens, and raises the auth revision, so that signed tokens become invalid too. */
export function disable(auth: Auth, tokens: Tokens) {
  if (auth.enabled) {
    auth.setEnabled(false);
    tokens.removeAll();
    auth.raiseRevision();
  }
  return create(AuthDisableResponseSchema);
}

/**
 * Creates the root user of a new deployment from the operator's settings. It works only once: an
 * operator who has disabled authentication meant to, and an existing root user keeps its password.
 */
export function bootstrap(auth: Auth, { rootHash }: AuthBootstrap) {
  if (auth.everEnabled) return {};
  auth.raiseRevision();
  if (auth.role(ROOT) === null) auth.putRole({ name: ROOT, permissions: [] });
  const root = auth.user(ROOT) ?? {
    name: ROOT,
    passwordHash: rootHash,
    noPassword: false,
    roles: [],
    passwordRevision: auth.revision,
  };
  auth.putUser({ ...root, roles: [...new Set([...root.roles, ROOT])].sort() });
  auth.setEnabled(true);
  return {};
}
