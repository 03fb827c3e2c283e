import { create } from '@bufbuild/protobuf';
import type { ApplyResult } from '../../../src/server/state/apply_result.ts';
import type { CommittedEntry } from '../../../src/server/state/state_machine.ts';
import type { Caller } from '../../../src/shared/api/auth/caller.ts';
import {
  type CommandRequest,
  encodeCommand,
  levelMarkOf,
} from '../../../src/shared/api/command.ts';
import { EtcdError } from '../../../src/shared/api/errors/error.ts';
import { Permission_Type } from '../../../src/shared/api/gen/auth_pb.ts';
import { AuthLoginSchema, type Command } from '../../../src/shared/api/gen/command_pb.ts';
import {
  AuthDisableRequestSchema,
  AuthEnableRequestSchema,
  AuthRoleAddRequestSchema,
  AuthRoleDeleteRequestSchema,
  AuthRoleGrantPermissionRequestSchema,
  AuthRoleRevokePermissionRequestSchema,
  AuthUserAddRequestSchema,
  AuthUserChangePasswordRequestSchema,
  AuthUserDeleteRequestSchema,
  AuthUserGrantRoleRequestSchema,
  AuthUserRevokeRoleRequestSchema,
} from '../../../src/shared/api/gen/rpc_pb.ts';
import { must } from '../../../src/shared/lib/assert.ts';
import { utf8 } from '../../../src/shared/lib/bytes.ts';
import { Single } from './single.ts';

export const { READ, WRITE, READWRITE } = Permission_Type;

/** Short forms of commands about users and roles. */
export const auth = {
  enable: (): Command['request'] => ({
    case: 'authEnable',
    value: create(AuthEnableRequestSchema),
  }),
  disable: (): Command['request'] => ({
    case: 'authDisable',
    value: create(AuthDisableRequestSchema),
  }),
  addUser: (name: string, hashedPassword = 'hash', noPassword = false): Command['request'] => ({
    case: 'authUserAdd',
    value: create(AuthUserAddRequestSchema, { name, hashedPassword, options: { noPassword } }),
  }),
  deleteUser: (name: string): Command['request'] => ({
    case: 'authUserDelete',
    value: create(AuthUserDeleteRequestSchema, { name }),
  }),
  changePassword: (name: string, hashedPassword: string): Command['request'] => ({
    case: 'authUserChangePassword',
    value: create(AuthUserChangePasswordRequestSchema, { name, hashedPassword }),
  }),
  grantRole: (user: string, role: string): Command['request'] => ({
    case: 'authUserGrantRole',
    value: create(AuthUserGrantRoleRequestSchema, { user, role }),
  }),
  revokeRole: (name: string, role: string): Command['request'] => ({
    case: 'authUserRevokeRole',
    value: create(AuthUserRevokeRoleRequestSchema, { name, role }),
  }),
  addRole: (name: string): Command['request'] => ({
    case: 'authRoleAdd',
    value: create(AuthRoleAddRequestSchema, { name }),
  }),
  deleteRole: (role: string): Command['request'] => ({
    case: 'authRoleDelete',
    value: create(AuthRoleDeleteRequestSchema, { role }),
  }),
  allow: (
    name: string,
    permType: Permission_Type,
    key: string,
    rangeEnd = '',
  ): Command['request'] => ({
    case: 'authRoleGrantPermission',
    value: create(AuthRoleGrantPermissionRequestSchema, {
      name,
      perm: { permType, key: utf8(key), rangeEnd: utf8(rangeEnd) },
    }),
  }),
  disallow: (role: string, key: string, rangeEnd = ''): Command['request'] => ({
    case: 'authRoleRevokePermission',
    value: create(AuthRoleRevokePermissionRequestSchema, {
      role,
      key: utf8(key),
      rangeEnd: utf8(rangeEnd),
    }),
  }),
  login: (fields: {
    name: string;
    passwordRevision: bigint;
    tokenDigest?: Uint8Array;
    upgradedHash?: string;
    ttlMs?: bigint;
  }): Command['request'] => ({ case: 'authLogin', value: create(AuthLoginSchema, fields) }),
};

/** A state machine with callers. */
export class Guarded extends Single {
  #proposals = 0;
  readonly log: CommittedEntry[] = [];

  /** A caller with this name and the current auth revision. */
  as(username: string, subject = ''): Caller {
    const authRevision = BigInt(this.machine.auth.revision);
    return { username, subject, authRevision, internal: false };
  }

  /** Applies a command of a caller, by default of the member itself. */
  give(request: CommandRequest, caller?: Caller, timeMs = 0): ApplyResult {
    const sequence = BigInt(++this.#proposals);
    const { username = '', subject = '', authRevision = 0n, internal = true } = caller ?? {};
    const who = { username, subject, authRevision, internal };
    const origin = { memberId: 'guarded', epoch: 1n, sequence, timeMs: BigInt(timeMs) };
    const once = { idempotency: request.idempotency, onlyInTerm: levelMarkOf(request) };
    const data = encodeCommand({ ...origin, ...who, ...once, request });
    this.log.push({ index: this.machine.appliedIndex + 1, term: 1, data });
    return must(this.applyData(data), 'no result');
  }

  /** The error message, or null. */
  refusal(request: Command['request'], caller?: Caller, timeMs = 0): string | null {
    return this.give(request, caller, timeMs).error?.message ?? null;
  }

  /** Creates these users and their permissions, and root, and enables authentication. */
  enable(users: Readonly<Record<string, readonly Parameters<typeof auth.allow>[]>>): void {
    for (const [name, permissions] of Object.entries(users)) {
      this.#must(auth.addUser(name));
      for (const permission of permissions) {
        const [role] = permission;
        if (this.machine.auth.role(role) === null) this.#must(auth.addRole(role));
        this.#must(auth.allow(...permission));
        this.#must(auth.grantRole(name, role));
      }
    }
    this.#must(auth.addUser('root'));
    this.#must(auth.grantRole('root', 'root'));
    this.#must(auth.enable());
  }

  #must(request: Command['request']): void {
    const { error } = this.give(request);
    if (error) throw error;
  }
}

/** The message of the error that `work` throws, or null. */
export function refusalOf(work: () => unknown): string | null {
  try {
    work();
    return null;
  } catch (error) {
    if (error instanceof EtcdError) return error.message;
    throw error;
  }
}
