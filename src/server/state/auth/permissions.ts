import { namesSubject } from '../../../shared/api/auth/subject.ts';
import { Permission_Type } from '../../../shared/api/gen/auth_pb.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import { keyRangeOf } from '../mvcc/key_range.ts';
import type { KeyPermission, Role, User } from './auth_records.ts';
import { RangePermissions } from './range_permissions.ts';
import { rangesFor } from './subject_ranges.ts';

/** The name of the user and the role that may do everything. */
export const ROOT = 'root';

/** The permission that the role root shows, whatever was granted to it. */
export const ROOT_PERMISSION: KeyPermission = {
  permType: Permission_Type.READWRITE,
  key: EMPTY_BYTES,
  rangeEnd: new Uint8Array(1),
};

/** The permissions of a user: the union of those of its roles. */
export interface Permissions {
  readonly isRoot: boolean;
  /** Whether they differ between subjects. */
  readonly namesSubject: boolean;
  readonly read: RangePermissions;
  readonly write: RangePermissions;
  /** About their memory. */
  readonly bytes: number;
}

/**
 * @param roleOf finds a role by name; null for a deleted one, which allows nothing
 * @param subject null: all keys are literal, as in etcd
 */
export function permissionsOf(
  user: User,
  roleOf: (name: string) => Role | null,
  subject: string | null = null,
): Permissions {
  const granted = user.roles.flatMap((name) => roleOf(name)?.permissions ?? []);
  const reading = granted.filter(({ permType }) => permType !== Permission_Type.WRITE);
  const writing = granted.filter(({ permType }) => permType !== Permission_Type.READ);
  const read = keySetOf(reading, subject);
  const areSame = reading.length === granted.length && writing.length === granted.length;
  const write = areSame ? read : keySetOf(writing, subject);
  return {
    isRoot: user.roles.includes(ROOT),
    namesSubject: granted.some(namesSubject),
    read,
    write,
    bytes: 200 + read.bytes + (areSame ? 0 : write.bytes),
  };
}

function keySetOf(permissions: readonly KeyPermission[], subject: string | null): RangePermissions {
  const rangesOf = (each: KeyPermission) =>
    subject === null ? keyRangeOf(each.key, each.rangeEnd) : rangesFor(subject, each);
  return new RangePermissions(permissions.flatMap(rangesOf));
}
