import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { Cache } from '../../../shared/lib/lru_cache.ts';
import { seededPrng } from '../../../shared/lib/prng.ts';
import { prefixRange } from '../mvcc/key_range.ts';
import { BufferedTable } from '../store/buffered_table.ts';
import { BYTES_CODEC } from '../store/row_codec.ts';
import type { TableStore } from '../store/table_store.ts';
import type { UndoLog } from '../store/undo_log.ts';
import {
  type AuthConfig,
  type AuthCounts,
  CONFIG_KEY,
  decodeConfig,
  decodeRole,
  decodeUser,
  encodeConfig,
  encodeRole,
  encodeUser,
  ROLES_PREFIX,
  type Role,
  roleKey,
  USERS_PREFIX,
  type User,
  userKey,
} from './auth_records.ts';
import { type Permissions, permissionsOf } from './permissions.ts';

/** As in etcd, an empty store has auth revision 1. */
const INITIAL: AuthConfig = { enabled: false, everEnabled: false, revision: 1 };

/** Read-only access to users and roles. */
export type AuthReader = Pick<
  Auth,
  'enabled' | 'everEnabled' | 'revision' | 'user' | 'role' | 'users' | 'roles'
>;

/** Users, roles and their permissions, and whether authentication is enabled. */
export class Auth {
  readonly table: BufferedTable<Uint8Array>;
  readonly #undoLog: UndoLog;
  readonly #storesCounts: () => boolean;
  #config: AuthConfig;
  /** A field of its own, because every command reads it. */
  #enabled: boolean;
  /** Permissions for the current auth revision: by user, and by user and subject. */
  readonly #permissions: Cache<Permissions>;

  /** @param storesCounts whether all members do; until then only memory has the counts */
  constructor(
    store: TableStore,
    undoLog: UndoLog,
    cacheBytes: number,
    storesCounts: () => boolean,
  ) {
    this.#permissions = new Cache(Number.POSITIVE_INFINITY, cacheBytes, seededPrng(1));
    this.#storesCounts = storesCounts;
    this.table = new BufferedTable(store, 'auth', BYTES_CODEC, undoLog);
    this.#undoLog = undoLog;
    const row = this.table.get(CONFIG_KEY);
    this.#config = row === null ? INITIAL : decodeConfig(row);
    this.#enabled = this.#config.enabled;
  }

  get enabled(): boolean {
    return this.#enabled;
  }

  get everEnabled(): boolean {
    return this.#config.everEnabled;
  }

  /** Counts changes of users, roles and permissions, and every time authentication is disabled. */
  get revision(): number {
    return this.#config.revision;
  }

  setEnabled(enabled: boolean): void {
    const everEnabled = this.#config.everEnabled || enabled;
    this.#configure({ ...this.#config, enabled, everEnabled });
  }

  /** Ends a change, which invalidates earlier authorizations. */
  raiseRevision(): void {
    this.#configure({ ...this.#config, revision: this.#config.revision + 1 });
  }

  user(name: string): User | null {
    const row = this.table.get(userKey(name));
    return row === null ? null : decodeUser(row);
  }

  role(name: string): Role | null {
    const row = this.table.get(roleKey(name));
    return row === null ? null : decodeRole(row);
  }

  /** All users, sorted by name. */
  *users(): Generator<User> {
    for (const { value } of this.table.entries(prefixRange(USERS_PREFIX))) yield decodeUser(value);
  }

  /** All roles, sorted by name. */
  *roles(): Generator<Role> {
    for (const { value } of this.table.entries(prefixRange(ROLES_PREFIX))) yield decodeRole(value);
  }

  get counts(): AuthCounts {
    const count = (prefix: Uint8Array) => this.table.count(prefixRange(prefix));
    return this.#config.counts ?? { users: count(USERS_PREFIX), roles: count(ROLES_PREFIX) };
  }

  putUser(user: User): void {
    this.#set('users', userKey(user.name), encodeUser(user));
  }

  removeUser(name: string): void {
    this.#set('users', userKey(name), null);
  }

  putRole(role: Role): void {
    this.#set('roles', roleKey(role.name), encodeRole(role));
  }

  removeRole(name: string): void {
    this.#set('roles', roleKey(name), null);
  }

  /**
   * The permissions of a user; null when there is no such user.
   * @param subject null: all keys are literal, as in etcd
   */
  permissionsOf(name: string, subject: string | null = null): Permissions | null {
    const key = subject === null ? ` ${name}` : JSON.stringify([name, subject]);
    const known = this.#permissions.get(key);
    if (known !== undefined) return known;
    const user = this.user(name);
    if (user === null) return null;
    const permissions = permissionsOf(user, (role) => this.role(role), subject);
    this.#permissions.set(key, permissions, permissions.bytes + key.length);
    return permissions;
  }

  #set(kind: keyof AuthCounts, key: Uint8Array, row: Uint8Array | null): void {
    const before = this.table.get(key);
    const growth = Number(row !== null) - Number(before !== null);
    if (growth !== 0) {
      const { counts } = this;
      this.#configure({ ...this.#config, counts: { ...counts, [kind]: counts[kind] + growth } });
    }
    this.#undoLog.record(() => this.#permissions.clear());
    this.table.set(key, row, before && EMPTY_BYTES);
    this.#permissions.clear();
  }

  #configure(config: AuthConfig): void {
    const before = this.#config;
    this.#undoLog.record(() => this.#adopt(before));
    const { counts = this.counts, ...bare } = config;
    const counted = { ...bare, counts };
    const row = encodeConfig(this.#storesCounts() ? counted : bare);
    this.table.set(CONFIG_KEY, row, this.table.get(CONFIG_KEY));
    this.#adopt(counted);
  }

  #adopt(config: AuthConfig): void {
    this.#config = config;
    this.#enabled = config.enabled;
  }
}
