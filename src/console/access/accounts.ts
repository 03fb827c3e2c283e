import { type Signal, signal } from '@preact/signals';
import { type Grant, ROOT } from '../../browse/access.ts';
import { keysWith } from '../../browse/keys.ts';
import { Code, type Etcd, EtcdError, type messages } from '../../client/index.ts';
import { EMPTY_BYTES } from '../../shared/lib/bytes.ts';
import { FIRST_READ_MS, problemOf, userName } from '../connection.ts';

type Permissions = readonly messages.Permission[];

const EVERYTHING: Permissions = [{ permType: 'READWRITE', ...keysWith(EMPTY_BYTES) }];

interface Lists {
  readonly isEnabled: boolean;
  /** Whether this page may see and change all users: it is root, or needs no login. */
  readonly isRoot: boolean;
  readonly users: readonly string[];
  readonly roles: readonly string[];
}

/**
 * Users and roles. What belongs to one of them is read when it is shown first, because etcd has a
 * request for each, and writes an entry to its log for it.
 */
export class Accounts implements Lists {
  readonly isEnabled: boolean;
  readonly isRoot: boolean;
  readonly users: readonly string[];
  readonly roles: readonly string[];
  /** Why something could not be read. */
  readonly problem = signal<string | null>(null);
  readonly #etcd: Etcd;
  readonly #rolesOf: Details<readonly string[]>;
  readonly #permissionsOf: Details<Permissions>;

  /** @param last shows what it knows until it is read again */
  constructor(etcd: Etcd, lists: Lists, last: Accounts | null) {
    this.#etcd = etcd;
    this.isEnabled = lists.isEnabled;
    this.isRoot = lists.isRoot;
    this.users = lists.users;
    this.roles = lists.roles;
    this.#rolesOf = new Details(last === null ? null : last.#rolesOf);
    this.#permissionsOf = new Details(last === null ? null : last.#permissionsOf);
  }

  /** The roles of a user; null: not read yet. */
  rolesOf(user: string): readonly string[] | null {
    return this.#rolesOf.get(user, this.problem, async () => {
      return (await this.#etcd.call('/v3/auth/user/get', { name: user })).roles;
    });
  }

  /** The permissions of a role; null: not read yet. */
  permissionsOf(role: string): Permissions | null {
    // It need not exist to be granted.
    if (role === ROOT) return EVERYTHING;
    return this.#permissionsOf.get(role, this.problem, async () => {
      return (await this.#etcd.call('/v3/auth/role/get', { role })).perm;
    });
  }

  /** The permissions of a user by role; null: not read yet. */
  grantsOf(user: string): readonly Grant[] | null {
    const roles = this.rolesOf(user)?.map((role) => ({ role, all: this.permissionsOf(role) }));
    if (roles === undefined || roles.some(({ all }) => all === null)) return null;
    return roles.flatMap(({ role, all }) =>
      (all ?? []).map((permission) => ({ role, permission })),
    );
  }

  /** The users with a role; null: not read yet. It reads every user. */
  usersWith(role: string): readonly string[] | null {
    const all = this.users.map((user) => ({ user, roles: this.rolesOf(user) }));
    if (all.some(({ roles }) => roles === null)) return null;
    return all.filter(({ roles }) => roles?.includes(role)).map(({ user }) => user);
  }
}

/** What was read, by name. Components that show it are drawn again when it is there. */
class Details<T extends object> {
  readonly #known = new Map<string, Signal<T | null>>();
  readonly #last: ReadonlyMap<string, T | null>;

  constructor(last: Details<T> | null) {
    this.#last = new Map(
      Array.from(last === null ? [] : last.#known, ([name, { value }]) => [name, value]),
    );
  }

  get(name: string, problem: Signal<string | null>, read: () => Promise<T>): T | null {
    const known = this.#known.get(name);
    if (known !== undefined) return known.value;
    const detail = signal(this.#last.get(name) ?? null);
    this.#known.set(name, detail);
    read().then(
      (value) => {
        detail.value = value;
      },
      (error: unknown) => {
        problem.value = problemOf(error);
      },
    );
    return detail.value;
  }
}

/** Reads the names. A user without the role root sees itself only. */
export async function readAccounts(etcd: Etcd, last: Accounts | null): Promise<Accounts> {
  const user = userName.value;
  const limit = { timeoutMs: FIRST_READ_MS };
  try {
    const [{ users }, { roles }] = await Promise.all([
      etcd.call('/v3/auth/user/list', {}, limit),
      etcd.call('/v3/auth/role/list', {}, limit),
    ]);
    const isEnabled = await requiresLogin(etcd);
    return new Accounts(etcd, { isEnabled, isRoot: true, users, roles }, last);
  } catch (error) {
    if (user === undefined || !isOf(error, Code.permissionDenied)) throw error;
    const { roles } = await etcd.call('/v3/auth/user/get', { name: user });
    return new Accounts(etcd, { isEnabled: true, isRoot: false, users: [user], roles }, last);
  }
}

/** etcd 3.4 cannot say it; there, the page has a user only if it needs one. */
async function requiresLogin(etcd: Etcd): Promise<boolean> {
  try {
    return (await etcd.call('/v3/auth/status', {})).enabled;
  } catch (error) {
    if (isOf(error, Code.unimplemented)) return userName.value !== undefined;
    throw error;
  }
}

function isOf(error: unknown, code: Code): boolean {
  return error instanceof EtcdError && error.code === code;
}
