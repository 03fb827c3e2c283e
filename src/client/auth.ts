import type { Bytes, EncodedRange, KeyRange } from './key_space.ts';
import { KeySpace } from './key_space.ts';
import type { CallOptions } from './options.ts';
import { withToJson } from './to_json.ts';
import type { Calls } from './transport/calls.ts';

/** The operations that a permission allows. */
export type PermissionKind = 'Read' | 'Write' | 'Readwrite';

/** The keys of a permission: one key, the keys with a prefix, a range, or all keys. */
export type PermissionScope =
  | { readonly key: Bytes }
  | { readonly prefix: Bytes }
  | { readonly range: KeyRange }
  | { readonly all: true };

/** A permission of a role. */
export interface RolePermission {
  /** The allowed operations. */
  readonly permission: PermissionKind;
  /** The key, or the first key of the range. */
  readonly key: Uint8Array;
  /** The end of the range (exclusive). Empty: the permission is for a single key. */
  readonly rangeEnd: Uint8Array;
}

/** Users, roles, and whether the cluster requires authentication. */
export class Auth {
  readonly #calls: Calls;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** Turns authentication on. The cluster needs a user `root` with the role `root` first. */
  async enable(options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/auth/enable', {}, options);
  }

  /** Turns authentication off: every client may do everything. */
  async disable(options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/auth/disable', {}, options);
  }

  /** Whether authentication is on. */
  async enabled(options?: CallOptions): Promise<boolean> {
    return (await this.#calls.unary('/v3/auth/status', {}, options)).enabled;
  }

  /** A handle for a user. The user need not exist yet. */
  user(name: string): User {
    return new User(this.#calls, name);
  }

  /** The names of all users. */
  async users(options?: CallOptions): Promise<readonly string[]> {
    return (await this.#calls.unary('/v3/auth/user/list', {}, options)).users;
  }

  /** A handle for a role. The role need not exist yet. */
  role(name: string): Role {
    return new Role(this.#calls, name);
  }

  /** The names of all roles. */
  async roles(options?: CallOptions): Promise<readonly string[]> {
    return (await this.#calls.unary('/v3/auth/role/list', {}, options)).roles;
  }
}

/** A user. */
export class User {
  readonly name: string;
  readonly #calls: Calls;

  constructor(calls: Calls, name: string) {
    this.#calls = calls;
    this.name = name;
  }

  /** Creates the user. */
  async create(password: string, options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/auth/user/add', { name: this.name, password }, options);
  }

  /** Deletes the user. */
  async delete(options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/auth/user/delete', { name: this.name }, options);
  }

  /** Changes the password. Tokens that were issued for the old password become invalid. */
  async setPassword(password: string, options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/auth/user/changepw', { name: this.name, password }, options);
  }

  /** The names of the user's roles. */
  async roles(options?: CallOptions): Promise<readonly string[]> {
    return (await this.#calls.unary('/v3/auth/user/get', { name: this.name }, options)).roles;
  }

  /** Grants a role to the user. */
  async addRole(role: string, options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/auth/user/grant', { user: this.name, role }, options);
  }

  /** Revokes a role from the user. */
  async removeRole(role: string, options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/auth/user/revoke', { name: this.name, role }, options);
  }
}

/** A role. */
export class Role {
  readonly name: string;
  readonly #calls: Calls;

  constructor(calls: Calls, name: string) {
    this.#calls = calls;
    this.name = name;
  }

  /** Creates the role. */
  async create(options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/auth/role/add', { name: this.name }, options);
  }

  /** Deletes the role. */
  async delete(options?: CallOptions): Promise<void> {
    await this.#calls.unary('/v3/auth/role/delete', { role: this.name }, options);
  }

  /** The permissions of the role. */
  async permissions(options?: CallOptions): Promise<readonly RolePermission[]> {
    const { perm } = await this.#calls.unary('/v3/auth/role/get', { role: this.name }, options);
    return perm.map(({ permType, key, rangeEnd }) =>
      withToJson({ permission: KINDS[permType], key, rangeEnd }),
    );
  }

  /** Grants a permission for these keys. */
  async grant(
    permission: PermissionKind,
    scope: PermissionScope,
    options?: CallOptions,
  ): Promise<void> {
    const perm = permissionOf(permission, scope);
    await this.#calls.unary('/v3/auth/role/grant', { name: this.name, perm }, options);
  }

  /** Revokes the permission for exactly these keys. */
  async revoke(scope: PermissionScope, options?: CallOptions): Promise<void> {
    const request = { role: this.name, ...encodedScope(scope) };
    await this.#calls.unary('/v3/auth/role/revoke', request, options);
  }
}

const KINDS = { READ: 'Read', WRITE: 'Write', READWRITE: 'Readwrite' } as const;

/** A permission as etcd's API has it. */
export function permissionOf(permission: PermissionKind, scope: PermissionScope) {
  // A missing type would mean READ, whereas the server refuses an unknown one.
  return {
    permType: permission.toUpperCase() as Uppercase<PermissionKind>,
    ...encodedScope(scope),
  };
}

function encodedScope(scope: PermissionScope): EncodedRange {
  const space = new KeySpace(new Uint8Array(0));
  if ('key' in scope) return space.key(scope.key);
  if ('prefix' in scope) return space.prefix(scope.prefix);
  return 'range' in scope ? space.range(scope.range) : space.all;
}
