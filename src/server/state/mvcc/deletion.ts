import { create } from '@bufbuild/protobuf';
import { EtcdError } from '../../../shared/api/errors/error.ts';
import type { LeaseExpire } from '../../../shared/api/gen/command_pb.ts';
import {
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  DeleteRangeResponseSchema,
  type LeaseRevokeResponse,
  LeaseRevokeResponseSchema,
} from '../../../shared/api/gen/rpc_pb.ts';
import { limits } from '../../../shared/config.ts';
import { EMPTY_BYTES } from '../../../shared/lib/bytes.ts';
import type { Sliced } from '../../../shared/lib/sliced.ts';
import type { Attachment } from '../lease.ts';
import type { Run } from '../run.ts';
import { fullVersion } from './key_index.ts';
import { keyRangeOf } from './key_range.ts';
import { type KeyVersion, toKeyValue } from './key_version.ts';

/** To end a deadline, the member decodes and encodes a row with dozens of others. */
const OBJECTS_PER_DETACHMENT = 64;

/** A key, or its row if a scan has found it: the deletion then does not read that row again. */
type Listed = Uint8Array | KeyVersion;

const keyOf = (listed: Listed) => (listed instanceof Uint8Array ? listed : listed.key);

/** Lists keys in order, from the given one on, or from the first. */
type Listing = (from: Uint8Array | null, wanted: number) => Iterable<Listed>;

/** Deletes the keys in key order and in one revision. Without any key, nothing changes. */
export function* evaluateDeleteRange(
  run: Run,
  { key, rangeEnd, prevKv }: DeleteRangeRequest,
): Sliced<DeleteRangeResponse> {
  const range = keyRangeOf(key, rangeEnd);
  if (run.sample !== null) {
    const response = create(DeleteRangeResponseSchema);
    deleteSome(run, run.sample(range), response, false);
    return response;
  }
  const inRange: Listing = (from, wanted) =>
    run.mvcc.kv.scan({ start: from ?? range.start, end: range.end }, false, wanted);
  return yield* deleteKeys(run, rangeEnd.length > 0 ? inRange : () => [key], prevKv);
}

/** Deletes the lease and its keys, in key order and in one revision. */
export function* revokeLease(run: Run, id: bigint): Sliced<LeaseRevokeResponse> {
  const { leases } = run;
  if (!leases.has(id)) throw EtcdError.of('leaseNotFound');
  yield* deleteKeys(run, (from, wanted) => leases.keysOf(id, from ?? EMPTY_BYTES, wanted));
  // A deadline has ended with its key.
  if (leases.get(id) !== null) leases.remove(id);
  return create(LeaseRevokeResponseSchema);
}

/**
 * Ends an expired lease. The command names the generation, because the lease may have been revoked
 * and its id granted again in the meantime.
 */
export function expireLease(
  run: Run,
  { leaseId, generation }: LeaseExpire,
): Sliced<LeaseRevokeResponse> {
  const { leases } = run;
  if (leases.get(leaseId)?.generation !== Number(generation)) throw EtcdError.of('leaseNotFound');
  return revokeLease(run, leaseId);
}

/**
 * Deletes the listed keys, and detaches them from their leases. It pauses only while a key is left.
 * A new instance needs no cursor, because it lists only those.
 * @param prevKv the response has the previous versions, as far as it has room
 */
export function* deleteKeys(run: Run, list: Listing, prevKv = false): Sliced<DeleteRangeResponse> {
  const response = run.deletion ?? create(DeleteRangeResponseSchema);
  // No key of a lease is under a seal, so its deletion cannot make the command fail.
  if (run.sample !== null) return response;
  run.deletion = response;
  let next: Uint8Array | null = null;
  do {
    if (next !== null && run.mustPause) yield;
    const page = firstPage(list(next, limits.scanPageRowsMax + 1));
    next = deleteSome(run, page.keys, response, prevKv) ?? page.next;
  } while (next !== null);
  run.deletion = null;
  return response;
}

function firstPage(listed: Iterable<Listed>): { keys: Listed[]; next: Uint8Array | null } {
  const keys: Listed[] = [];
  let bytes = 0;
  for (const each of listed) {
    const isFull = keys.length >= limits.scanPageRowsMax || bytes >= limits.scanPageBytes;
    if (isFull) return { keys, next: keyOf(each) };
    keys.push(each);
    bytes += keyOf(each).length + (each instanceof Uint8Array ? 0 : each.value.length);
  }
  return { keys, next: null };
}

/** @returns the first key that is left for the next slice, or null */
function deleteSome(
  run: Run,
  listed: readonly Listed[],
  response: DeleteRangeResponse,
  prevKv: boolean,
): Uint8Array | null {
  const { mvcc, leases, room } = run;
  const attachments: Attachment[] = [];
  const keys = listed.map(keyOf);
  let passed = 0;
  for (const key of mvcc.kv.readingAhead(keys)) {
    if (passed > 0 && run.mustPause) break;
    const each = listed[passed++];
    const row = each instanceof Uint8Array ? undefined : each;
    const isWanted = prevKv && !room.isExceeded;
    const previous = mvcc.delete(key, isWanted, row)?.previous;
    if (!previous) continue;
    response.deleted++;
    const whole = isWanted ? fullVersion(previous) : null;
    if (whole !== null) response.prevKvs.push(room.keep(toKeyValue(whole)));
    if (previous.lease === 0n) continue;
    attachments.push({ key, lease: previous.lease });
    mvcc.budget.chargeObjects(OBJECTS_PER_DETACHMENT);
  }
  if (attachments.length > 0) leases.detach(attachments);
  return keys[passed] ?? null;
}
