import type { Revision } from '../../server/state/mvcc/key_version.ts';
import { RESTORED_REVISION_MAX } from '../../shared/config/restore.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { BboltError } from '../bbolt/layout.ts';

/** The names of etcd's buckets. */
export const Bucket = {
  key: 'key',
  meta: 'meta',
  lease: 'lease',
  alarm: 'alarm',
  auth: 'auth',
  authUsers: 'authUsers',
  authRoles: 'authRoles',
  cluster: 'cluster',
  members: 'members',
  membersRemoved: 'members_removed',
} as const;

export const MetaKey = {
  consistentIndex: utf8('consistent_index'),
  finishedCompact: utf8('finishedCompactRev'),
  scheduledCompact: utf8('scheduledCompactRev'),
} as const;

export const AuthKey = {
  enabled: utf8('authEnabled'),
  revision: utf8('authRevision'),
} as const;

/** A key of the bucket `key`: main revision, `_`, sub revision; a tombstone also ends with `t`. */
const REVISION_BYTES = 17;
const TOMBSTONE = 't'.charCodeAt(0);
const SEPARATOR = '_'.charCodeAt(0);

/** The keys of our history have four bytes for the place within a revision. */
const SUB_MAX = 2 ** 32 - 1;

export function revisionKey({ revision, sub }: Revision, deleted = false): Uint8Array {
  const key = new Uint8Array(REVISION_BYTES + (deleted ? 1 : 0));
  const view = new DataView(key.buffer);
  view.setBigInt64(0, BigInt(revision));
  key[8] = SEPARATOR;
  view.setBigInt64(9, BigInt(sub));
  if (deleted) key[REVISION_BYTES] = TOMBSTONE;
  return key;
}

export function readRevisionKey(key: Uint8Array): { place: Revision; deleted: boolean } {
  if (key.length < REVISION_BYTES) throw new BboltError('a revision is cut short');
  const view = new DataView(key.buffer, key.byteOffset);
  const [revision, sub] = [view.getBigUint64(0), view.getBigUint64(9)];
  if (revision > RESTORED_REVISION_MAX || sub > SUB_MAX) {
    throw new BboltError(
      `revision ${revision}.${sub} is above ${RESTORED_REVISION_MAX}.${SUB_MAX}`,
    );
  }
  const place = { revision: Number(revision), sub: Number(sub) };
  return { place, deleted: key[REVISION_BYTES] === TOMBSTONE };
}

/** Big-endian, like all of etcd's numbers in keys and values. */
export function bigEndian64(value: bigint): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt.asUintN(64, value));
  return bytes;
}
