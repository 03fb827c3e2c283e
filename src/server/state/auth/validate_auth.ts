import { EtcdError } from '../../../shared/api/errors/error.ts';
import { type Permission, Permission_Type } from '../../../shared/api/gen/auth_pb.ts';
import type {
  AuthRoleAddRequest,
  AuthRoleGrantPermissionRequest,
  AuthUserAddRequest,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { utf8 } from '../../../shared/lib/bytes.ts';
import { isEmptyRange, keyRangeOf } from '../mvcc/key_range.ts';

/** Checks of a request on its own. All throw an EtcdError. */

export function validateUserAdd({ name, hashedPassword }: AuthUserAddRequest): void {
  if (name === '') throw EtcdError.of('userEmpty');
  validateName(name);
  validatePasswordHash(hashedPassword);
}

export function validateRoleAdd({ name }: AuthRoleAddRequest): void {
  if (name === '') throw EtcdError.of('roleEmpty');
  validateName(name);
}

/** Long enough for any algorithm. Names and hashes are in rows that are read often. */
export function validatePasswordHash(hash: string): void {
  if (hash.length > limits.authHashCharsMax) throw EtcdError.of('passwordHashUnknown');
}

/** Requires a valid key or range. */
export function validatePermission({ perm }: AuthRoleGrantPermissionRequest): void {
  if (perm === undefined) throw EtcdError.of('permissionNotGiven');
  if (!isValidPermission(perm)) throw EtcdError.of('invalidAuthManagement');
}

function isValidPermission({ permType, key, rangeEnd }: Permission): boolean {
  return (
    key.length > 0 &&
    Math.max(key.length, rangeEnd.length) <= limits.authPermissionKeyBytesMax &&
    !isEmptyRange(keyRangeOf(key, rangeEnd)) &&
    Permission_Type[permType] !== undefined
  );
}

function validateName(name: string): void {
  if (utf8(name).length > limits.authNameBytesMax) throw EtcdError.of('authNameTooLong');
}
