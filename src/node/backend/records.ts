import { type DescMessage, fromBinary, type MessageShape } from '@bufbuild/protobuf';
import { byKey, type Role, type User } from '../../server/state/auth/auth_records.ts';
import type { Revision } from '../../server/state/mvcc/key_version.ts';
import { recordBytesMax } from '../../server/state/mvcc/version_codec.ts';
import { Permission_Type, RoleSchema, UserSchema } from '../../shared/api/gen/auth_pb.ts';
import { LeaseSchema } from '../../shared/api/gen/backend_pb.ts';
import { KeyValueSchema } from '../../shared/api/gen/kv_pb.ts';
import { limits } from '../../shared/config.ts';
import { textOf, textOrNull } from '../../shared/lib/bytes.ts';
import { BboltError } from '../bbolt/layout.ts';

/**
 * Reads etcd's records, and checks them by the rules that the state machine relies on. A member
 * would notice a broken rule only much later, and stop. All functions throw a BboltError.
 */

const NAME_BYTES_SHOWN = 256;

export function decoded<Schema extends DescMessage>(
  schema: Schema,
  bytes: Uint8Array,
  what: string,
): MessageShape<Schema> {
  try {
    return fromBinary(schema, bytes);
  } catch {
    throw damaged(`${what} is not a record of etcd`);
  }
}

export function damaged(fault: string): BboltError {
  return new BboltError(`${fault}: the file is damaged; save a snapshot at another member of etcd`);
}

/**
 * Checks an entry of the bucket `key`.
 * @returns false if it only holds its revision, as `etcdutl snapshot restore --bump-revision` adds
 */
export function checkVersion({ revision }: Revision, deleted: boolean, bytes: Uint8Array): boolean {
  const kv = decoded(KeyValueSchema, bytes, `the entry of revision ${revision}`);
  const { key, value, createRevision, modRevision, version } = kv;
  if (key.length === 0) {
    if (createRevision === 0n && value.length === 0) return false;
    throw damaged(`the key of revision ${revision} is empty`);
  }
  if (recordBytesMax(bytes.length) > limits.rowBytesMax) {
    throw new BboltError(
      `the key ${shown(key)} has ${key.length + value.length} bytes at revision ${revision}, and ` +
        `a row holds ${limits.rowBytesMax}: delete or shorten it in etcd, compact the history, ` +
        'and save another snapshot',
    );
  }
  if (deleted) return true;
  const isCreated = createRevision > 0n && createRevision <= revision;
  const isCounted = version > 0n && version <= Number.MAX_SAFE_INTEGER;
  if (isCreated && isCounted && modRevision === BigInt(revision)) return true;
  throw damaged(
    `at revision ${revision}, the key ${shown(key)} has create_revision ${createRevision}, ` +
      `mod_revision ${modRevision} and version ${version}`,
  );
}

export function readLease(
  bytes: Uint8Array,
): Readonly<Record<'id' | 'ttl' | 'deadlineTtl', bigint>> {
  const { ID: id, TTL, deadlineTtl } = decoded(LeaseSchema, bytes, 'a lease');
  if (id === 0n || TTL > limits.leaseTtlSecondsMax) {
    throw damaged(`the lease ${id.toString(16)} has a TTL of ${TTL} seconds`);
  }
  // etcd also raises a TTL to its minimum when it loads a lease.
  return { id, ttl: TTL > 0n ? TTL : 1n, deadlineTtl };
}

/** @param passwordRevision the auth revision of the file */
export function readUser(bytes: Uint8Array, passwordRevision: number): User {
  const { name, password, roles, options } = decoded(UserSchema, bytes, 'a user');
  return {
    name: nameOf('user', name),
    passwordHash: textOf(password),
    noPassword: options?.noPassword ?? false,
    roles: [...new Set(roles)].sort(),
    passwordRevision,
  };
}

export function readRole(bytes: Uint8Array): Role {
  const { name, keyPermission } = decoded(RoleSchema, bytes, 'a role');
  const unknown = keyPermission.find(({ permType }) => Permission_Type[permType] === undefined);
  if (unknown !== undefined || bytes.length > limits.rowBytesMax) {
    const fault = unknown ? 'a permission of an unknown type' : 'more permissions than a row holds';
    throw new BboltError(
      `the role ${shown(name)} has ${fault}: change it in etcd, and save another snapshot`,
    );
  }
  // etcd sorts them by their keys alone.
  return { name: nameOf('role', name), permissions: keyPermission.sort(byKey) };
}

/** Two names that are not text could become the same one. */
function nameOf(kind: 'user' | 'role', bytes: Uint8Array): string {
  const name = textOrNull(bytes);
  if (name) return name;
  throw new BboltError(
    `the name of the ${kind} ${shown(bytes)} is empty or not UTF-8: delete the ${kind} in etcd, ` +
      'and save another snapshot',
  );
}

function shown(name: Uint8Array): string {
  return JSON.stringify(textOf(name.subarray(0, NAME_BYTES_SHOWN)));
}
