import { timeOfId } from '../../../shared/api/deadline.ts';
import type { KeyValue } from '../../../shared/api/gen/kv_pb.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';

/** A revision: the main number, and the position of the change within it. */
export interface Revision {
  readonly revision: number;
  readonly sub: number;
}

/** A version of a key: a put, or the tombstone of a deletion. */
export interface KeyVersion {
  readonly key: Uint8Array;
  readonly deleted: boolean;
  /** Zero for a tombstone. */
  readonly createRevision: number;
  readonly modRevision: number;
  readonly sub: number;
  /** The number of puts since the creation; zero for a tombstone. */
  readonly version: number;
  readonly lease: bigint;
  /** The lease id was a deadline at the put. Earlier releases have not recorded that. */
  readonly hasDeadline: boolean;
  readonly value: Uint8Array;
  /** The previous version, which may be compacted; null when there is none. */
  readonly previous: Revision | null;
  /** The bytes of key and value. */
  readonly payloadBytes: number;
  /** Whether the table value has everything but the key: see large_values.ts. */
  readonly isApart: boolean;
}

/**
 * What a reader needs of a version. Of a large one it gets no more: for `key` only key, revision
 * and `deleted`, and for `head` all but the value.
 */
export type Need = 'key' | 'head' | 'value';

/** A record of history with its revision; the rest is decoded on demand. */
export interface HistoryRecord extends Revision {
  readonly body: Uint8Array;
}

/** The version that a deletion creates. */
export function tombstone(
  key: Uint8Array,
  modRevision: number,
  sub: number,
  previous: Revision | null,
): KeyVersion {
  return {
    key,
    deleted: true,
    createRevision: 0,
    modRevision,
    sub,
    version: 0,
    lease: 0n,
    hasDeadline: false,
    value: EMPTY_BYTES,
    previous,
    payloadBytes: key.length,
    isApart: false,
  };
}

/** A copy with bytes of its own, which keeps no other buffer in memory. */
export function detached(version: KeyVersion): KeyVersion {
  const { deleted, createRevision, modRevision, sub, lease, previous, payloadBytes } = version;
  const { hasDeadline, isApart } = version;
  return {
    key: version.key.slice(),
    deleted,
    createRevision,
    modRevision,
    sub,
    version: version.version,
    lease,
    hasDeadline,
    value: version.value.slice(),
    previous,
    payloadBytes,
    isApart,
  };
}

export function revisionOf({
  modRevision,
  sub,
}: Pick<KeyVersion, 'modRevision' | 'sub'>): Revision {
  return { revision: modRevision, sub };
}

/** Compares two revisions: negative, zero or positive. */
export function compareRevisions(a: Revision, b: Revision): number {
  return a.revision - b.revision || a.sub - b.sub;
}

/** In a sorted list, the index of the first place at or after the given one. */
export function firstFrom(
  place: Revision,
  length: number,
  placeAt: (index: number) => Revision,
): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareRevisions(placeAt(middle), place) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The approximate size of a version in memory and in a row. */
export function sizeOf(version: KeyVersion): number {
  return 64 + version.payloadBytes;
}

/**
 * The message for clients. For a deletion it has only key and mod_revision, as in etcd. A literal,
 * because `create` would cost a hundred times as much, and a range needs one for each key.
 * @param withDeadline adds the recorded deadline: see `Leases.settleDeadline`
 */
export function toKeyValue(version: KeyVersion, keysOnly = false, withDeadline = false): KeyValue {
  return {
    $typeName: 'mvccpb.KeyValue',
    key: version.key,
    createRevision: BigInt(version.createRevision),
    modRevision: BigInt(version.modRevision),
    version: BigInt(version.version),
    value: keysOnly ? EMPTY_BYTES : version.value,
    lease: version.lease,
    deadlineMs: withDeadline && version.hasDeadline ? BigInt(timeOfId(version.lease)) : 0n,
  };
}
