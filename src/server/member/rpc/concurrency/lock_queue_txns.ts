import { create } from '@bufbuild/protobuf';
import type { KeyValue } from '../../../../shared/api/gen/kv_pb.ts';
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  CompareSchema,
  DeleteRangeRequestSchema,
  PutRequestSchema,
  type RangeRequest,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  RangeRequestSchema,
  type RequestOp,
  RequestOpSchema,
  type TxnRequest,
  TxnRequestSchema,
  type TxnResponse,
} from '../../../../shared/api/gen/rpc_pb.ts';
import { must } from '../../../../shared/lib/assert.ts';
import { concatBytes, EMPTY_BYTES, utf8 } from '../../../../shared/lib/bytes.ts';
import { prefixRange } from '../../../state/mvcc/key_range.ts';

/**
 * A key in the queue of a lock or an election. Both work the same way: each client puts a key with
 * its own lease below the name, and the oldest key is the owner. The create revision of the owner's
 * key is the fencing token, because it increases from owner to owner.
 *
 * This file only builds transactions and interprets their responses; lock_queue.ts does the
 * waiting.
 */
export interface LockWaiter {
  /** The name and a slash. */
  readonly prefix: Uint8Array;
  readonly key: Uint8Array;
  readonly lease: bigint;
  /** The create revision of the key: its position in the queue, and the fencing token. */
  readonly revision: bigint;
}

export type QueuePosition =
  /** The key is the oldest and its lease exists, both at the same revision. */
  | { readonly kind: 'owner' }
  /** The key was deleted, by a client or with its lease. */
  | { readonly kind: 'out' }
  /**
   * `key` is the youngest of the older keys. The waiter cannot own the lock until it is deleted.
   * `modRevision` is that of the waiter's own key.
   */
  | { readonly kind: 'waits'; readonly key: Uint8Array; readonly modRevision: bigint };

/** The result of an {@link enqueueTxn}. */
export interface Enqueued {
  readonly waiter: LockWaiter;
  /** The value that the key had already, or null if the transaction created it. */
  readonly before: Uint8Array | null;
  /** The revision of the key's last write. */
  readonly modRevision: bigint;
  readonly position: QueuePosition | null;
}

export function prefixOf(name: Uint8Array): Uint8Array {
  return concatBytes([name, utf8('/')]);
}

/** etcd's key: the name, a slash and the lease in hexadecimal, with a minus sign if negative. */
export function keyOf(name: Uint8Array, lease: bigint): Uint8Array {
  return concatBytes([prefixOf(name), utf8(lease.toString(16))]);
}

/** Creates the key unless it exists, and reads the owner's. */
export function enqueueTxn(name: Uint8Array, lease: bigint, value: Uint8Array): TxnRequest {
  const key = keyOf(name, lease);
  const owner = rangeOp({ ...oldestOf(prefixOf(name)), keysOnly: true });
  return create(TxnRequestSchema, {
    compare: [createdAt(key, 0n)],
    success: [putOp(key, value, lease), owner],
    failure: [rangeOp(create(RangeRequestSchema, { key })), owner],
  });
}

/** Interprets the response to an {@link enqueueTxn} with the same arguments. */
export function enqueuedOf(name: Uint8Array, lease: bigint, response: TxnResponse): Enqueued {
  const prefix = prefixOf(name);
  const key = keyOf(name, lease);
  const [own, owner] = response.responses.map(kvsOf);
  const found = response.succeeded ? null : must(own?.[0], 'the key exists and is not found');
  const revision =
    found?.createRevision ?? must(response.header, 'a transaction without a header').revision;
  const waiter = { prefix, key, lease, revision };
  const before = found?.value ?? null;
  const entry = { waiter, before, modRevision: found?.modRevision ?? revision };
  // A key that is attached to another lease, or to none, belongs to another client.
  if (found && found.lease !== lease) return { ...entry, position: { kind: 'out' } };
  const isOwner = owner?.[0]?.createRevision === revision;
  return { ...entry, position: isOwner ? { kind: 'owner' } : null };
}

/** Reads the waiter's own key and the youngest of the older ones. */
export function positionTxn({ prefix, key, revision }: LockWaiter): TxnRequest {
  const older = create(RangeRequestSchema, {
    ...youngestOf(prefix),
    maxCreateRevision: revision - 1n,
    keysOnly: true,
  });
  const own = create(RangeRequestSchema, { key, keysOnly: true });
  return create(TxnRequestSchema, { success: [rangeOp(own), rangeOp(older)] });
}

export function positionOf({ lease, revision }: LockWaiter, response: TxnResponse): QueuePosition {
  const [own, older] = response.responses.map(kvsOf);
  const mine = own?.[0];
  // The lease may have expired and been granted again, with a new key of the same name.
  if (mine?.createRevision !== revision || mine.lease !== lease) return { kind: 'out' };
  const next = older?.[0];
  if (next === undefined) return { kind: 'owner' };
  return { kind: 'waits', key: next.key, modRevision: mine.modRevision };
}

/** Deletes the key if its last write has this revision, and only while the older key exists. */
export function abandonTxn({ key }: LockWaiter, written: bigint, older: Uint8Array): TxnRequest {
  return create(TxnRequestSchema, {
    compare: [modifiedAt(key, written), exists(older)],
    success: [deleteOp(key)],
  });
}

/** Deletes the key, even that of an owner, unless it was written again after its creation. */
export function withdrawTxn({ key, revision }: LockWaiter): TxnRequest {
  return create(TxnRequestSchema, {
    compare: [createdAt(key, revision), modifiedAt(key, revision)],
    success: [deleteOp(key)],
  });
}

/** Looks for the key of a write whose outcome is unknown. */
export function strayTxn(name: Uint8Array, lease: bigint): TxnRequest {
  const own = create(RangeRequestSchema, { key: keyOf(name, lease), keysOnly: true });
  return create(TxnRequestSchema, { success: [rangeOp(own)] });
}

/** Interprets the response to a {@link strayTxn} with the same arguments. */
export function strayOf(
  name: Uint8Array,
  lease: bigint,
  response: TxnResponse,
): Pick<Enqueued, 'waiter' | 'modRevision'> | null {
  const found = response.responses.map(kvsOf)[0]?.[0];
  if (found?.lease !== lease) return null;
  const { key, createRevision: revision, modRevision } = found;
  return { waiter: { prefix: prefixOf(name), key, lease, revision }, modRevision };
}

/**
 * Writes the key as it is. It keeps the value, which an owner may have changed by then.
 * @param isOnlyFirst not if the key was written again after its creation
 */
export function touchTxn({ key, lease, revision }: LockWaiter, isOnlyFirst: boolean): TxnRequest {
  const value = create(PutRequestSchema, { key, lease, ignoreValue: true });
  return create(TxnRequestSchema, {
    compare: [isOnlyFirst ? modifiedAt(key, revision) : createdAt(key, revision)],
    success: [create(RequestOpSchema, { request: { case: 'requestPut', value } })],
  });
}

/** Deletes the key of an owner that resigns, if it is still the same one. */
export function releaseTxn({ key, revision }: Pick<LockWaiter, 'key' | 'revision'>): TxnRequest {
  return create(TxnRequestSchema, {
    compare: [createdAt(key, revision)],
    success: [deleteOp(key)],
  });
}

/** Changes the value of the key, if it is still the same one. */
export function valueTxn(
  { key, lease, revision }: Pick<LockWaiter, 'key' | 'lease' | 'revision'>,
  value: Uint8Array,
): TxnRequest {
  return create(TxnRequestSchema, {
    compare: [createdAt(key, revision)],
    success: [putOp(key, value, lease)],
  });
}

/** The range that contains only the owner's key. */
export function ownerRange(name: Uint8Array): RangeRequest {
  return oldestOf(prefixOf(name));
}

function oldestOf(prefix: Uint8Array): RangeRequest {
  return firstOf(prefix, RangeRequest_SortOrder.ASCEND);
}

function youngestOf(prefix: Uint8Array): RangeRequest {
  return firstOf(prefix, RangeRequest_SortOrder.DESCEND);
}

function firstOf(prefix: Uint8Array, sortOrder: RangeRequest_SortOrder): RangeRequest {
  const { start: key, end } = prefixRange(prefix);
  return create(RangeRequestSchema, {
    key,
    rangeEnd: end ?? EMPTY_BYTES,
    sortOrder,
    sortTarget: RangeRequest_SortTarget.CREATE,
    limit: 1n,
  });
}

function createdAt(key: Uint8Array, revision: bigint) {
  return create(CompareSchema, {
    key,
    target: Compare_CompareTarget.CREATE,
    result: Compare_CompareResult.EQUAL,
    targetUnion: { case: 'createRevision', value: revision },
  });
}

function modifiedAt(key: Uint8Array, revision: bigint) {
  return create(CompareSchema, {
    key,
    target: Compare_CompareTarget.MOD,
    result: Compare_CompareResult.EQUAL,
    targetUnion: { case: 'modRevision', value: revision },
  });
}

function exists(key: Uint8Array) {
  return create(CompareSchema, {
    key,
    target: Compare_CompareTarget.CREATE,
    result: Compare_CompareResult.GREATER,
    targetUnion: { case: 'createRevision', value: 0n },
  });
}

function deleteOp(key: Uint8Array): RequestOp {
  const value = create(DeleteRangeRequestSchema, { key });
  return create(RequestOpSchema, { request: { case: 'requestDeleteRange', value } });
}

function putOp(key: Uint8Array, value: Uint8Array, lease: bigint): RequestOp {
  const put = create(PutRequestSchema, { key, value, lease });
  return create(RequestOpSchema, { request: { case: 'requestPut', value: put } });
}

function rangeOp(range: RangeRequest): RequestOp {
  return create(RequestOpSchema, { request: { case: 'requestRange', value: range } });
}

function kvsOf({ response }: TxnResponse['responses'][number]): readonly KeyValue[] {
  return response.case === 'responseRange' ? response.value.kvs : [];
}
