import type { Caller } from '../../../shared/api/auth/caller.ts';
import { hasDeadline } from '../../../shared/api/deadline.ts';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type {
  DeleteRangeRequest,
  IncrementRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../../shared/api/gen/rpc_pb.ts';
import { must } from '../../../shared/lib/assert.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { ClusterVersion } from '../cluster_version.ts';
import type { Leases } from '../lease.ts';
import { ALL_KEYS, keyRangeOf } from '../mvcc/key_range.ts';
import type { Budget } from '../store/budget.ts';
import type { KeyRange } from '../store/table_store.ts';
import type { Auth } from './auth_store.ts';
import { coversAllLeases, coversLease } from './lease_permissions.ts';
import type { Permissions } from './permissions.ts';
import type { RangePermissions } from './range_permissions.ts';

type Access = 'read' | 'write';

/**
 * Checks permissions. A check returns or throws the reason. Without authentication, and for the
 * member itself, every check passes. The checks run in the state machine, next to the keys, so that
 * they cover every way in which a request can arrive.
 */
export class Authorizer {
  readonly #auth: Auth;
  readonly #leases: Leases;
  readonly #version: ClusterVersion;

  constructor(auth: Auth, leases: Leases, version: ClusterVersion) {
    this.#auth = auth;
    this.#leases = leases;
    this.#version = version;
  }

  /** Whether authentication is enabled; the only check that other clusters pay for. */
  get enabled(): boolean {
    return this.#auth.enabled;
  }

  /** Requires a user. */
  checkUser(caller: Caller): void {
    if (this.#isExempt(caller)) return;
    this.#permissions(caller);
  }

  /** Requires the role root. As in etcd, an old token is accepted. */
  checkAdmin(caller: Caller): void {
    if (this.#isExempt(caller)) return;
    if (!this.#isRoot(caller)) throw EtcdError.of('permissionDenied');
  }

  /** Requires the user itself or root. */
  checkUserRecord(caller: Caller, name: string): void {
    if (this.#isExempt(caller) || this.#isRoot(caller)) return;
    if (caller.username !== name) throw EtcdError.of('permissionDenied');
  }

  /** Requires a user with that role, or root. */
  checkRoleRecord(caller: Caller, name: string): void {
    if (this.#isExempt(caller) || this.#isRoot(caller)) return;
    const roles = this.#auth.user(caller.username)?.roles ?? [];
    if (!roles.includes(name)) throw EtcdError.of('permissionDenied');
  }

  /** Requires read permission on a key, or on every possible key of a range. */
  checkRead(caller: Caller, key: Uint8Array, rangeEnd: Uint8Array = EMPTY_BYTES): void {
    this.#checkKeys(caller, 'read', keyRangeOf(key, rangeEnd));
  }

  /** Requires read permission on the keys of all leases, to list the leases. */
  *checkLeasedKeys(caller: Caller, budget: Budget): Sliced<void> {
    const permitted = this.#restriction(caller, 'read');
    if (permitted === null || (yield* coversAllLeases(permitted, this.#leases, budget))) return;
    throw EtcdError.of('permissionDenied');
  }

  /** Requires permission on all keys of a lease: listing them reads them, revoking deletes them. */
  checkLeaseKeys(caller: Caller, lease: bigint, access: Access): void {
    const permitted = this.#restriction(caller, access);
    if (permitted === null || coversLease(permitted, this.#leases, lease)) return;
    throw EtcdError.of('permissionDenied');
  }

  checkRange(caller: Caller, { key, rangeEnd }: RangeRequest): void {
    this.checkRead(caller, key, rangeEnd);
  }

  /** Attaching a key to a lease requires permission to revoke it. */
  checkPut(caller: Caller, request: PutRequest): void {
    if (this.#isExempt(caller)) return;
    const { key, prevKv, lease } = request;
    this.#checkKeys(caller, 'write', keyRangeOf(key, EMPTY_BYTES));
    if (lease !== 0n && !hasDeadline(request)) this.checkLeaseKeys(caller, lease, 'write');
    if (prevKv) this.checkRead(caller, key);
  }

  checkDeleteRange(caller: Caller, { key, rangeEnd, prevKv }: DeleteRangeRequest): void {
    this.#checkKeys(caller, 'write', keyRangeOf(key, rangeEnd));
    if (prevKv) this.checkRead(caller, key, rangeEnd);
  }

  /** The response shows the value. */
  checkIncrement(caller: Caller, { key }: IncrementRequest): void {
    this.#checkKeys(caller, 'write', keyRangeOf(key, EMPTY_BYTES));
    this.checkRead(caller, key);
  }

  /** Checks comparisons and both branches, including nested transactions. */
  checkTxn(caller: Caller, { compare, success, failure }: TxnRequest): void {
    if (this.#isExempt(caller)) return;
    this.checkUser(caller);
    for (const { key, rangeEnd } of compare) this.checkRead(caller, key, rangeEnd);
    for (const op of success) this.#checkOp(caller, op);
    for (const op of failure) this.#checkOp(caller, op);
  }

  #checkOp(caller: Caller, { request }: RequestOp): void {
    switch (request.case) {
      case 'requestRange':
        return this.checkRange(caller, request.value);
      case 'requestPut':
        return this.checkPut(caller, request.value);
      case 'requestDeleteRange':
        return this.checkDeleteRange(caller, request.value);
      case 'requestIncrement':
        return this.checkIncrement(caller, request.value);
      case 'requestTxn':
        return this.checkTxn(caller, request.value);
      case undefined:
        return;
    }
  }

  #checkKeys(caller: Caller, access: Access, range: KeyRange): void {
    if (this.#isExempt(caller)) return;
    const permissions = this.#permissions(caller);
    if (permissions.isRoot || permissions[access].covers(range)) return;
    throw EtcdError.of('permissionDenied');
  }

  /** Null for a caller that may access all keys, so that no rows have to be read. */
  #restriction(caller: Caller, access: Access): RangePermissions | null {
    if (this.#isExempt(caller)) return null;
    const permissions = this.#permissions(caller);
    return permissions.isRoot || permissions[access].covers(ALL_KEYS) ? null : permissions[access];
  }

  #isExempt(caller: Caller): boolean {
    return !this.#auth.enabled || caller.internal;
  }

  #isRoot({ username }: Caller): boolean {
    if (username === '') throw EtcdError.of('userEmpty');
    return this.#auth.permissionsOf(username)?.isRoot ?? false;
  }

  /** After a change of users or roles, a name must be authenticated again. */
  #permissions({ username, subject, authRevision }: Caller): Permissions {
    if (username === '') throw EtcdError.of('userEmpty');
    if (authRevision < BigInt(this.#auth.revision)) throw EtcdError.of('authOldRevision');
    const permissions = this.#auth.permissionsOf(username);
    if (permissions === null) throw EtcdError.of('permissionDenied');
    if (!permissions.namesSubject || !this.#version.supports('subjects')) return permissions;
    return must(this.#auth.permissionsOf(username, subject), 'the user exists');
  }
}
